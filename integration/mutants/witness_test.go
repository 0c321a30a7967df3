package mutants

var witnessMutants = []mutant{}

var simulatedWitnessMutants = []mutant{}
