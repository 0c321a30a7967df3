package mutants

var mistakeMutants = []mutant{}

var simulatedMistakeMutants = []mutant{}
