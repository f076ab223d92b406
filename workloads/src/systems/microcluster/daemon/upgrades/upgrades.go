package main

import (
	"context"
	"database/sql"
	"errors"
	"io/fs"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
)

// schemaUpdate is assignable to the library's type in both major versions.
type schemaUpdate = func(context.Context, *sql.Tx) error

// upgradesIn lets the daemon stand for a later release of a product.
// Each file NAME.schema in dir is an update that creates the table NAME, and each NAME.api is an API extension.
func upgradesIn(dir string) (updates []schemaUpdate, extensions []string, err error) {
	files, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, err
	}
	for _, file := range files {
		kind := filepath.Ext(file.Name())
		name := strings.TrimSuffix(file.Name(), kind)
		switch kind {
		case ".schema":
			updates = append(updates, func(ctx context.Context, tx *sql.Tx) error {
				_, err := tx.ExecContext(ctx, "CREATE TABLE "+name+" (id INTEGER PRIMARY KEY)")
				return err
			})
		case ".api":
			extensions = append(extensions, name)
		}
	}
	return updates, extensions, nil
}

// runUntilUpgrade stops the daemon on SIGUSR1, and starts it again in the same process, so that it reads its upgrades.
func runUntilUpgrade(daemon func(context.Context) error) error {
	ctx, cancel := signal.NotifyContext(context.Background(), syscall.SIGUSR1)
	defer cancel()
	err := daemon(ctx)
	if ctx.Err() == nil {
		return err
	}
	log.Print("restarting for an upgrade; the daemon ended with: ", err)
	program, err := os.Executable()
	if err != nil {
		return err
	}
	return syscall.Exec(program, os.Args, os.Environ())
}
