package redlockotel

import (
	"cmp"
	"runtime/debug"
)

// scope is the name of the instrumentation scope, and the path of this module.
const scope = "github.com/redlock/redlock/otel"

// scopeVersion returns the version of this module in the running program, or "" if the build has
// not recorded it. Unlike a constant, that is also right between two releases.
func scopeVersion() string {
	build, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	for _, module := range append(build.Deps, &build.Main) {
		if module.Path == scope {
			return cmp.Or(module.Replace, module).Version
		}
	}
	return ""
}
