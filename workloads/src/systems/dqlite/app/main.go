// dqlite-app is a node on go-dqlite's app package whose roles, snapshots and timeouts are set by flags.
// Its other flags, its data folder and its HTTP interface are compatible with dqlite-demo.
package main

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

const (
	valueLimitBytes  = 1 << 20
	workloadDatabase = "harness"
)

var (
	apiAddress    = flag.String("api", "", "address of the HTTP interface")
	dbAddress     = flag.String("db", "", "address of dqlite")
	join          = flag.String("join", "", "dqlite addresses of members, separated by commas")
	dataRoot      = flag.String("dir", "", "parent of the data folder")
	verbose       = flag.Bool("verbose", false, "log go-dqlite's messages")
	voters        = flag.Int("voters", 3, "target number of voters")
	standBys      = flag.Int("stand-bys", 3, "target number of stand-bys")
	threshold     = flag.Uint64("snapshot-threshold", 1024, "log entries between snapshots")
	trailing      = flag.Uint64("snapshot-trailing", 8192, "log entries kept behind a snapshot")
	rolesInterval = flag.Duration("roles-interval", 30*time.Second, "time between role adjustments")
	latency       = flag.Duration("network-latency", 0, "sets raft's timeouts; 0 keeps dqlite's own")
	autoRecovery  = flag.Bool("auto-recovery", true, "delete damaged files of raft at the start")
	failureDomain = flag.Uint64("failure-domain", 0, "number of the node's failure domain")
	gatewayAt     = flag.String("gateway", "", "address at which statements are taken for go-dqlite's driver")
	newMembers    = flag.String("reconfigure", "", "write the members of this file into the data folder --dir, and exit")
)

func main() {
	flag.Parse()
	log.SetFlags(log.LstdFlags | log.Lmicroseconds)
	if err := run(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "Error:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	if *newMembers != "" {
		return reconfigure(ctx, *dataRoot, *newMembers)
	}
	members := strings.FieldsFunc(*join, func(c rune) bool { return c == ',' })
	if *apiAddress == "" || *dbAddress == "" || *dataRoot == "" {
		return fmt.Errorf("--api, --db and --dir are required")
	}
	folder := filepath.Join(*dataRoot, *dbAddress)
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return err
	}
	node, err := newNode(folder, members)
	if err != nil {
		return err
	}
	if err := node.Ready(ctx); err != nil {
		return err
	}
	db, err := node.Open(ctx, "demo")
	if err != nil {
		return err
	}
	createTable(db)
	if *gatewayAt != "" {
		pool, err := sql.Open(node.Driver(), workloadDatabase)
		if err != nil {
			return err
		}
		listener, err := net.Listen("tcp", *gatewayAt)
		if err != nil {
			return err
		}
		defer listener.Close()
		go gateway{pool, errorCode}.serve(listener)
	}

	stopping, cancel := signal.NotifyContext(ctx, syscall.SIGTERM, syscall.SIGINT)
	defer cancel()
	server := &http.Server{Addr: *apiAddress, Handler: keyValueStore{db}}
	context.AfterFunc(stopping, func() { server.Close() })
	if err := server.ListenAndServe(); err != http.ErrServerClosed {
		return err
	}
	db.Close()
	if err := node.Handover(ctx); err != nil {
		log.Print("handover: ", err)
	}
	return node.Close()
}

// createTable retries, because an exit during an election would be reported as a crash of dqlite.
func createTable(db *sql.DB) {
	for {
		_, err := db.Exec("CREATE TABLE IF NOT EXISTS model (key TEXT UNIQUE, value TEXT)")
		if err == nil {
			return
		}
		log.Print("create table: ", err)
		time.Sleep(250 * time.Millisecond)
	}
}

func logMessage[Level fmt.Stringer](level Level, format string, arguments ...any) {
	if *verbose {
		log.Printf("%s: %s", level, fmt.Sprintf(format, arguments...))
	}
}

// keyValueStore serves GET and PUT of /KEY. Errors are in the body; the status is always 200.
type keyValueStore struct{ db *sql.DB }

func (store keyValueStore) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	request.Body = http.MaxBytesReader(w, request.Body, valueLimitBytes)
	answer, err := store.answer(request)
	if err != nil {
		answer = "Error: " + err.Error()
	}
	fmt.Fprintln(w, answer)
}

func (store keyValueStore) answer(request *http.Request) (string, error) {
	ctx, key := request.Context(), strings.TrimPrefix(request.URL.Path, "/")
	switch request.Method {
	case http.MethodGet:
		var value string
		err := store.db.QueryRowContext(ctx, "SELECT value FROM model WHERE key = ?", key).Scan(&value)
		return value, err
	case http.MethodPut:
		value, err := io.ReadAll(request.Body)
		if err == nil {
			_, err = store.db.ExecContext(ctx, "REPLACE INTO model VALUES (?, ?)", key, string(value))
		}
		return "done", err
	}
	return "", fmt.Errorf("%s is not served; use GET or PUT", request.Method)
}
