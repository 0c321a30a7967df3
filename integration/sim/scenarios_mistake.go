package sim

var mistakeScenarios = []*scenario{}
