package sim

var witnessScenarios = []*scenario{}
