package main

import (
	dqlite "github.com/canonical/go-dqlite/v2"
	"github.com/canonical/go-dqlite/v2/app"
)

// newNode exists once for each suite, because go-dqlite's import path contains its major version.
func newNode(folder string, members []string) (*app.App, error) {
	return app.New(folder,
		app.WithAddress(*dbAddress),
		app.WithCluster(members),
		app.WithLogFunc(logMessage),
		app.WithVoters(*voters),
		app.WithStandBys(*standBys),
		app.WithSnapshotParams(dqlite.SnapshotParams{Threshold: *threshold, Trailing: *trailing}),
		app.WithRolesAdjustmentFrequency(*rolesInterval),
		app.WithNetworkLatency(*latency),
	)
}
