package sim

var rosterScenarios = []*scenario{}
