package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// hooksIn returns hooks that files in dir control, so that a test can change them while the daemon runs.
// A hook first waits for the duration in HOOK.wait (such as "2s"), then fails if HOOK.fail exists.
func hooksIn(dir string) *hooks {
	return &hooks{
		PreInit: func(ctx context.Context, _ daemonState, _ bool, _ map[string]string) error {
			return runHook(ctx, dir, "pre-init")
		},
		PreJoin: func(ctx context.Context, _ daemonState, _ map[string]string) error {
			return runHook(ctx, dir, "pre-join")
		},
		PostJoin: func(ctx context.Context, _ daemonState, _ map[string]string) error {
			return runHook(ctx, dir, "post-join")
		},
		OnNewMember: func(ctx context.Context, _ daemonState, _ newMember) error {
			return runHook(ctx, dir, "on-new-member")
		},
		PreRemove: func(ctx context.Context, _ daemonState, _ bool) error {
			return runHook(ctx, dir, "pre-remove")
		},
		PostRemove: func(ctx context.Context, _ daemonState, _ bool) error {
			return runHook(ctx, dir, "post-remove")
		},
	}
}

func runHook(ctx context.Context, dir, name string) error {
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
