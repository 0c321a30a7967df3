package mutants

var rosterMutants = []mutant{}

var simulatedRosterMutants = []mutant{}
