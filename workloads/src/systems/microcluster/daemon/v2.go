package main

import (
	"context"
	"errors"

	"github.com/canonical/microcluster/v2/cluster"
	"github.com/canonical/microcluster/v2/microcluster"
	"github.com/canonical/microcluster/v2/rest/types"
	"github.com/canonical/microcluster/v2/state"
)

type (
	daemonState  = state.State
	dqliteMember = cluster.DqliteMember
	hooks        = state.Hooks
	newMember    = types.ClusterMemberLocal
)

// application adds the methods that v3 has on MicroCluster and v2 has on its client.
type application struct{ *microcluster.MicroCluster }

func newApp(stateDir string) (application, error) {
	app, err := microcluster.App(microcluster.Args{StateDir: stateDir})
	return application{app}, err
}

func daemonArgs() microcluster.DaemonArgs {
	return microcluster.DaemonArgs{Verbose: true}
}

func (app application) Shutdown(ctx context.Context) error {
	client, err := app.LocalClient()
	if err != nil {
		return err
	}
	return client.ShutdownDaemon(ctx)
}

func (app application) GetClusterMembers(ctx context.Context) ([]types.ClusterMember, error) {
	client, err := app.LocalClient()
	if err != nil {
		return nil, err
	}
	return client.GetClusterMembers(ctx)
}

func (app application) RemoveClusterMember(ctx context.Context, name, address string, force bool) error {
	if address != "" {
		return errors.New("microcluster v2 removes by name only; leave out --address")
	}
	client, err := app.LocalClient()
	if err != nil {
		return err
	}
	return client.DeleteClusterMember(ctx, name, force)
}
