// Command microd is the smallest product that embeds microcluster: a daemon and its command line.
//
// It uses only the library's public interface. It never ends itself and never writes membership
// rows, so whatever a test finds is the behaviour of the unmodified library.
// v2.go and v3.go adapt it to the two major versions; a build takes one of them.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"time"

	"gopkg.in/yaml.v3"
)

const usage = `usage: microd [FLAGS] COMMAND

  daemon                   run the daemon, with hooks and endpoints of its own
  waitready                wait until the daemon answers
  shutdown                 close the database and the listeners; the library leaves the process to SIGTERM
  bootstrap NAME ADDRESS   start a cluster
  token NAME               print a join token
  revoke NAME              revoke a join token
  join NAME ADDRESS TOKEN  join a cluster
  list                     list the members
  remove NAME              remove a member; see --force and --address
  sql QUERY                run SQL on the cluster's database
  ask METHOD TARGET BODY   send a request to a path of the control socket, or to a URL
  cluster show             print the local dqlite configuration as YAML
  cluster edit             replace it with the YAML on standard input; stop all daemons first
  version                  print the version of the library

flags:
`

const (
	tokenLifetime = 3 * time.Hour
	// Lets a daemon that resets itself finish the answers that it is writing.
	drainTimeout = 2 * time.Second
)

var (
	stateDir  = flag.String("state-dir", "/srv/harness/microcluster/data/state", "state folder")
	hooksDir  = flag.String("hooks-dir", "/srv/harness/microcluster/hooks", "daemon: folder of the files HOOK.fail and HOOK.wait")
	upgrades  = flag.String("upgrades-dir", "/srv/harness/microcluster/upgrades", "daemon: folder of the files NAME.schema and NAME.api")
	heartbeat = flag.Duration("heartbeat", 10*time.Second, "daemon: heartbeat interval")
	noHooks   = flag.Bool("no-hooks", false, "daemon: give the library no hooks")
	preInit   = flag.String("pre-init-address", "", "daemon: address to listen on before a bootstrap or join")
	servers   = flag.String("servers", "{}", "daemon: further servers by their names, as JSON of the library's type")
	repeatFor = flag.Duration("repeat-for", 0, "ask: how long to send the request again and again")
	timeout   = flag.Duration("timeout", time.Minute, "time limit of every command but daemon")
	force     = flag.Bool("force", false, "remove: go on when the member does not answer")
	address   = flag.String("address", "", "remove: address of a member that is not in the truststore (v3 only)")
)

func main() {
	flag.Usage = func() {
		fmt.Fprint(os.Stderr, usage)
		flag.PrintDefaults()
	}
	flag.Parse()
	if err := run(flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "Error:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	is := func(command string, operands int) bool {
		return len(args) == operands+1 && args[0] == command
	}
	if is("version", 0) {
		return printLine(libraryVersion(), nil)
	}
	app, err := newApp(*stateDir)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), *timeout)
	defer cancel()
	switch {
	case is("daemon", 0):
		return serve(app)
	case is("waitready", 0):
		return app.Ready(ctx)
	case is("shutdown", 0):
		return app.Shutdown(ctx)
	case is("bootstrap", 2):
		return app.NewCluster(ctx, args[1], args[2], nil)
	case is("token", 1):
		return printLine(app.NewJoinToken(ctx, args[1], tokenLifetime))
	case is("revoke", 1):
		return app.RevokeJoinToken(ctx, args[1])
	case is("join", 3):
		return app.JoinCluster(ctx, args[1], args[2], args[3], nil)
	case is("list", 0):
		return list(ctx, app)
	case is("remove", 1):
		return app.RemoveClusterMember(ctx, args[1], *address, *force)
	case is("sql", 1):
		return query(ctx, app, args[1])
	case is("ask", 3):
		return ask(ctx, filepath.Join(*stateDir, "control.socket"), args[1], args[2], args[3], *repeatFor)
	case is("cluster", 1) && args[1] == "show":
		return showCluster(app)
	case is("cluster", 1) && args[1] == "edit":
		return editCluster(app, os.Stdin)
	}
	flag.Usage()
	return errors.New("unknown command or wrong number of operands; flags come before the command")
}

func serve(app application) error {
	args := daemonArgs()
	args.Version = libraryVersion()
	args.HeartbeatInterval = *heartbeat
	args.DrainConnectionsTimeout = drainTimeout
	args.PreInitListenAddress = *preInit
	if !*noHooks {
		args.Hooks = hooksIn(*hooksDir)
	}
	args.ExtensionServers = ownServers()
	if err := addServers(args.ExtensionServers, *servers); err != nil {
		return err
	}
	updates, extensions, err := upgradesIn(*upgrades)
	if err != nil {
		return err
	}
	for _, update := range updates {
		args.ExtensionsSchema = append(args.ExtensionsSchema, update)
	}
	args.APIExtensions = extensions
	return runUntilUpgrade(func(ctx context.Context) error { return app.Start(ctx, args) })
}

// ownServers offers the routes beside the library's endpoints, and on two listeners that have no address at first.
func ownServers() map[string]server {
	own := []resources{{PathPrefix: ownPrefix}}
	for _, route := range routes {
		own[0].Endpoints = append(own[0].Endpoints, endpoint{Path: route.path, Post: actionOf(route)})
	}
	return map[string]server{
		"beside-core": {Resources: own, CoreAPI: true, ServeUnix: true},
		"shared":      {Resources: own},
		"dedicated":   {Resources: own, DedicatedCertificate: true},
	}
}

// addServers lets every endpoint of the described servers echo a POST of anyone.
func addServers(all map[string]server, description string) error {
	var described map[string]server
	if err := json.Unmarshal([]byte(description), &described); err != nil {
		return fmt.Errorf("--servers: %w", err)
	}
	for name, one := range described {
		for _, group := range one.Resources {
			for position := range group.Endpoints {
				group.Endpoints[position].Post = actionOf(route{isOpen: true, answer: echo})
			}
		}
		all[name] = one
	}
	return nil
}

func actionOf(route route) endpointAction {
	action := endpointAction{AllowUntrusted: route.isOpen, ProxyTarget: true}
	action.Handler = func(state daemonState, request *http.Request) reply {
		return replyOf(route.answer(libraryMember{state}, request))
	}
	if route.permits != nil {
		action.AccessHandler = func(_ daemonState, request *http.Request) (bool, reply) {
			return route.permits(request), nil
		}
	}
	return action
}

// libraryMember is a member; the adapter has its other methods.
type libraryMember struct{ state daemonState }

func (self libraryMember) name() string { return self.state.Name() }

func libraryVersion() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, module := range info.Deps {
			if strings.Contains(module.Path, "/canonical/microcluster/") {
				return module.Version
			}
		}
	}
	return "unknown"
}

func printLine(line string, err error) error {
	if err == nil {
		fmt.Println(line)
	}
	return err
}

func list(ctx context.Context, app application) error {
	members, err := app.GetClusterMembers(ctx)
	for _, member := range members {
		fmt.Println(member.Name, member.Address, member.Role, member.Status)
	}
	return err
}

func query(ctx context.Context, app application, statement string) error {
	dump, batch, err := app.SQL(ctx, statement)
	if err != nil || batch == nil {
		return printLine(dump, err)
	}
	return json.NewEncoder(os.Stdout).Encode(batch.Results)
}

func showCluster(app application) error {
	members, err := app.GetDqliteClusterMembers()
	if err != nil {
		return err
	}
	return yaml.NewEncoder(os.Stdout).Encode(members)
}

// editCluster prints the path of the recovery archive, which the other members need in their state folders.
func editCluster(app application, input io.Reader) error {
	var members []dqliteMember
	if err := yaml.NewDecoder(input).Decode(&members); err != nil {
		return fmt.Errorf("standard input is not what `cluster show` prints: %w", err)
	}
	return printLine(app.RecoverFromQuorumLoss(members))
}
