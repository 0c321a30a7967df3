package mutants

var sentinelMutants = []mutant{}

var simulatedSentinelMutants = []mutant{}
