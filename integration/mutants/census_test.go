package mutants

var censusMutants = []mutant{}

var simulatedCensusMutants = []mutant{}
