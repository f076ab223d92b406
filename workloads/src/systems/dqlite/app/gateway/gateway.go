// The gateway runs a workload's statements through database/sql and go-dqlite's driver, which finds the leader,
// pools connections and translates errors. Clients speak the part of dqlite's wire protocol that workloads use.
//
// Every write is in a transaction. Outside one, database/sql would repeat a statement whose outcome is unknown.
package main

import (
	"bytes"
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"
)

const (
	requestLeader, requestClient, requestOpen, requestExec, requestQuery = 0, 1, 3, 8, 9

	answerFailure, answerLeader, answerWelcome, answerDatabase, answerResult, answerRows = 0, 1, 2, 4, 6, 7

	typeInteger, typeText, typeNull = 1, 3, 5

	moreRows, noMoreRows = 0xeeeeeeeeeeeeeeee, 0xffffffffffffffff

	// SQLITE_ERROR tells a client that nothing took effect. SQLITE_IOERR proves nothing.
	codeFailed, codeIndeterminate = 1, 10

	wordBytes          = 8
	requestLimitBytes  = 1 << 20
	rowsPartBytes      = 1 << 16
	transactionTimeout = 5 * time.Second
	acceptPause        = 100 * time.Millisecond
)

type gateway struct {
	db *sql.DB
	// errorCode returns dqlite's code, or 0 if the driver has dropped it.
	errorCode func(error) int
}

func (g gateway) serve(listener net.Listener) {
	for {
		client, err := listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		} else if err != nil {
			time.Sleep(acceptPause)
			continue
		}
		go (&session{gateway: g, client: client}).serve()
	}
}

type session struct {
	gateway
	client net.Conn
	// Set during a transaction.
	connection *sql.Conn
	tx         *sql.Tx
	cancel     context.CancelFunc
}

type commitError struct{ error }

func (err commitError) Unwrap() error { return err.error }

func (s *session) serve() {
	defer s.client.Close()
	defer s.end((*sql.Tx).Rollback)
	header := make([]byte, wordBytes)
	if _, err := io.ReadFull(s.client, header); err != nil {
		return
	}
	for {
		_, err := io.ReadFull(s.client, header)
		size := int64(binary.LittleEndian.Uint32(header)) * wordBytes
		if err != nil || size > requestLimitBytes {
			return
		}
		var request message
		if _, err := io.CopyN(&request, s.client, size); err != nil {
			return
		}
		if err := s.answer(header[4], &request); err != nil {
			code := s.errorCode(err)
			if code == 0 && errors.As(err, &commitError{}) {
				code = codeIndeterminate
			} else if code == 0 {
				code = codeFailed
			}
			s.send(answerFailure, words(uint64(code)).addText("go-dqlite: "+err.Error()))
		}
	}
}

func (s *session) answer(kind byte, request *message) error {
	ctx, cancel := context.WithTimeout(context.Background(), transactionTimeout)
	defer cancel()
	switch kind {
	case requestLeader:
		s.send(answerLeader, words(1).addText(s.client.LocalAddr().String()))
	case requestClient:
		s.send(answerWelcome, words(0))
	case requestOpen:
		s.send(answerDatabase, words(0))
	case requestExec, requestQuery:
		statement, arguments, err := request.statement()
		if err != nil {
			return err
		} else if kind == requestQuery {
			return s.query(ctx, statement, arguments)
		}
		changed, err := s.exec(ctx, statement, arguments)
		if err != nil {
			return err
		}
		s.send(answerResult, words(0, uint64(changed)))
	default:
		return fmt.Errorf("request %d is not served", kind)
	}
	return nil
}

func (s *session) begin() (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), transactionTimeout)
	for {
		if s.connection, err = s.db.Conn(ctx); err != nil {
			break
		}
		if s.tx, err = s.connection.BeginTx(ctx, nil); err == nil {
			s.cancel = cancel
			return nil
		}
		s.release(err)
		if !errors.Is(err, driver.ErrBadConn) {
			break
		}
	}
	cancel()
	return err
}

// release keeps a connection out of the pool after an error, because its transaction may still be open.
func (s *session) release(err error) {
	if err != nil {
		s.connection.Raw(func(any) error { return driver.ErrBadConn })
	}
	s.connection.Close()
}

func (s *session) end(finish func(*sql.Tx) error) error {
	if s.tx == nil {
		return errors.New("no transaction is active")
	}
	err := finish(s.tx)
	s.tx = nil
	s.cancel()
	s.release(err)
	return err
}

func (s *session) exec(ctx context.Context, statement string, arguments []any) (changed int64, err error) {
	commits := strings.HasSuffix(statement, "COMMIT")
	switch {
	case statement == "ROLLBACK", commits && s.tx == nil:
		return 0, s.end((*sql.Tx).Rollback)
	case s.tx == nil:
		if err := s.begin(); err != nil || strings.HasPrefix(statement, "BEGIN") {
			return 0, err
		}
		defer s.end((*sql.Tx).Rollback)
		commits = true
	}
	if statement = strings.TrimSuffix(statement, "COMMIT"); statement != "" {
		result, err := s.tx.ExecContext(ctx, statement, arguments...)
		if err == nil {
			changed, err = result.RowsAffected()
		}
		if err != nil {
			return 0, err
		}
	}
	if commits {
		if err := s.end((*sql.Tx).Commit); err != nil {
			return 0, commitError{err}
		}
	}
	return changed, nil
}

func (s *session) query(ctx context.Context, statement string, arguments []any) error {
	query := s.db.QueryContext
	if s.tx != nil {
		query = s.tx.QueryContext
	}
	rows, err := query(ctx, statement, arguments...)
	if err != nil {
		return err
	}
	defer rows.Close()
	names, err := rows.Columns()
	if err != nil {
		return err
	}
	part, row, targets := words(uint64(len(names))), make([]any, len(names)), make([]any, len(names))
	for column, name := range names {
		part.addText(name)
		targets[column] = &row[column]
	}
	for namesBytes := part.Len(); rows.Next(); {
		if part.Len() > rowsPartBytes {
			s.send(answerRows, part.addWord(moreRows))
			part.Truncate(namesBytes)
		}
		if err := rows.Scan(targets...); err != nil {
			return err
		}
		if err := part.addRow(row); err != nil {
			return err
		}
	}
	if err := rows.Err(); err != nil {
		return err
	}
	s.send(answerRows, part.addWord(noMoreRows))
	return nil
}

// send leaves a broken connection to the next read.
func (s *session) send(kind uint64, body *message) {
	s.client.Write(append(words(uint64(body.Len()/wordBytes)|kind<<32).Bytes(), body.Bytes()...))
}

type message struct{ bytes.Buffer }

func padding(size int) int { return -size & (wordBytes - 1) }

func words(values ...uint64) *message {
	m := new(message)
	for _, value := range values {
		m.addWord(value)
	}
	return m
}

func (m *message) addWord(value uint64) *message {
	return m.addPadded(binary.LittleEndian.AppendUint64(nil, value))
}

func (m *message) addText(text string) *message { return m.addPadded([]byte(text + "\x00")) }

func (m *message) addPadded(data []byte) *message {
	m.Write(data)
	m.Write(make([]byte, padding(len(data))))
	return m
}

func (m *message) addRow(row []any) error {
	types, values := make([]byte, (len(row)+1)/2), new(message)
	for column, value := range row {
		var kind byte
		switch value := value.(type) {
		case int64:
			kind = typeInteger
			values.addWord(uint64(value))
		case string:
			kind = typeText
			values.addText(value)
		case nil:
			kind = typeNull
			values.addWord(0)
		default:
			return fmt.Errorf("a column of type %T is not served", value)
		}
		types[column/2] |= kind << (column % 2 * 4)
	}
	m.addPadded(types).Write(values.Bytes())
	return nil
}

func (m *message) text() (string, error) {
	text, err := m.ReadString(0)
	m.Next(padding(len(text)))
	return strings.TrimSuffix(text, "\x00"), err
}

func (m *message) statement() (statement string, arguments []any, err error) {
	m.Next(wordBytes) // The id of the database.
	if statement, err = m.text(); err != nil || m.Len() == 0 {
		return
	}
	types := m.Next(int(m.Next(1)[0]))
	m.Next(padding(1 + len(types)))
	for _, kind := range types {
		var value any
		switch {
		case kind == typeText:
			value, err = m.text()
		case kind == typeInteger && m.Len() >= wordBytes:
			value = int64(binary.LittleEndian.Uint64(m.Next(wordBytes)))
		case kind == typeNull:
			m.Next(wordBytes)
		default:
			err = fmt.Errorf("a parameter of type %d is not served", kind)
		}
		if err != nil {
			return
		}
		arguments = append(arguments, value)
	}
	return
}
