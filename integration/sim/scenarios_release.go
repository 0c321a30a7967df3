package sim

var releaseScenarios = []*scenario{}
