package sim

var sentinelScenarios = []*scenario{}
