package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
)

// Of more frequent heartbeats only the first is logged, because they would crowd out the other lines.
const rareHeartbeat = 5 * time.Second

// hooksIn returns hooks that files in dir control, so that a test can change them while the daemon runs.
// A hook logs its call, waits for the duration in HOOK.wait (such as "2s"), and then fails if HOOK.fail exists.
func hooksIn(dir string) *hooks {
	logLine("hooks are logged")
	all := &hooks{
		OnStart: func(ctx context.Context, _ daemonState) error {
			return runHook(ctx, dir, "on-start")
		},
		PreInit: func(ctx context.Context, _ daemonState, bootstrap bool, config map[string]string) error {
			return runHook(ctx, dir, "pre-init", "bootstrap", bootstrap, "node", config["node"])
		},
		PostBootstrap: func(ctx context.Context, _ daemonState, _ map[string]string) error {
			return runHook(ctx, dir, "post-bootstrap")
		},
		PreJoin: func(ctx context.Context, _ daemonState, config map[string]string) error {
			return runHook(ctx, dir, "pre-join", "node", config["node"])
		},
		PostJoin: func(ctx context.Context, _ daemonState, config map[string]string) error {
			return runHook(ctx, dir, "post-join", "node", config["node"])
		},
		OnNewMember: func(ctx context.Context, _ daemonState, joined newMember) error {
			return runHook(ctx, dir, "on-new-member", "name", joined.Name)
		},
		PreRemove: func(ctx context.Context, _ daemonState, force bool) error {
			return runHook(ctx, dir, "pre-remove", "force", force)
		},
		PostRemove: func(ctx context.Context, _ daemonState, force bool) error {
			return runHook(ctx, dir, "post-remove", "force", force)
		},
		OnDaemonConfigUpdate: func(ctx context.Context, _ daemonState, config daemonConfig) error {
			return runHook(ctx, dir, "on-daemon-config-update", "name", config.Name)
		},
	}
	logHeartbeat := func() { logLine("hook on-heartbeat") }
	if *heartbeat < rareHeartbeat {
		logHeartbeat = sync.OnceFunc(logHeartbeat)
	}
	onHeartbeat(all, logHeartbeat)
	return all
}

func logLine(words ...any) {
	stamp := time.Now().UTC().Format(time.RFC3339Nano)
	fmt.Fprint(os.Stderr, stamp, " microd: ", fmt.Sprintln(words...))
}

func runHook(ctx context.Context, dir, name string, arguments ...any) error {
	logLine(append([]any{"hook", name}, arguments...)...)
	path := filepath.Join(dir, name)
	if text, err := os.ReadFile(path + ".wait"); err == nil {
		wait, err := time.ParseDuration(strings.TrimSpace(string(text)))
		if err != nil {
			return fmt.Errorf("%s.wait: %w", path, err)
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if _, err := os.Stat(path + ".fail"); err == nil {
		return fmt.Errorf("hook %s was told to fail", name)
	}
	return nil
}
