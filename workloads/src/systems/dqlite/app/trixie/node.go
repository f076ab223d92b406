package main

import (
	"context"
	"errors"

	dqlite "github.com/canonical/go-dqlite/v2"
	"github.com/canonical/go-dqlite/v2/app"
	"github.com/canonical/go-dqlite/v2/client"
	"github.com/canonical/go-dqlite/v2/driver"
)

// newNode exists once for each suite, because go-dqlite's import path contains its major version.
func newNode(folder string, members []string) (*app.App, error) {
	return app.New(folder,
		app.WithAddress(*dbAddress),
		app.WithCluster(members),
		app.WithLogFunc(logMessage),
		app.WithVoters(*voters),
		app.WithStandBys(*standBys),
		app.WithFailureDomain(*failureDomain),
		app.WithSnapshotParams(dqlite.SnapshotParams{Threshold: *threshold, Trailing: *trailing}),
		app.WithRolesAdjustmentFrequency(*rolesInterval),
		app.WithNetworkLatency(*latency),
		app.WithAutoRecovery(*autoRecovery),
	)
}

// reconfigure does what the command .reconfigure of dqlite's shell does.
func reconfigure(ctx context.Context, folder, membersFile string) error {
	store, err := client.NewYamlNodeStore(membersFile)
	if err != nil {
		return err
	}
	members, err := store.Get(ctx)
	if err != nil {
		return err
	}
	return dqlite.ReconfigureMembershipExt(folder, members)
}

func errorCode(err error) int {
	var coded driver.Error
	errors.As(err, &coded)
	return coded.Code
}
