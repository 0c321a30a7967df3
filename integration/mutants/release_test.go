package mutants

var releaseMutants = []mutant{}

var simulatedReleaseMutants = []mutant{}
