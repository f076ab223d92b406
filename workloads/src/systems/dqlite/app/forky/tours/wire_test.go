package tours

import (
	"encoding/binary"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/canonical/go-dqlite/v3/client"
	"github.com/canonical/go-dqlite/v3/driver"
)

// These checks send what go-dqlite never would, but other and older clients do.

const (
	protocolVersion, legacyVersion = 1, 0x86104dd760433fe5

	requestLeader, requestOpen, requestPrepare, requestExec, requestQuery, requestFinalize = 0, 3, 4, 5, 6, 7
	requestExecText, requestQueryText, requestInterrupt, requestConnect                    = 8, 9, 10, 11
	requestAdd, requestAssign, requestRemove, requestCluster, requestTransfer              = 12, 13, 14, 16, 17

	answerFailure = 0

	codeNotFound = 12
	wordBytes    = 8
)

func TestWire(t *testing.T) {
	run(t, "SQL is refused by a follower, and without a database", misplacedRequestsAreRefused)
	run(t, "the older forms of requests are served", olderFormsAreServed)
	run(t, "a request may arrive in pieces, or together with the next", requestsAreFramed)
	run(t, "a node survives clients that hang up early", hangUpsAreHarmless)
	run(t, "a leader stops while a change of the members is under way", stopsEndChanges)
}

func words(values ...uint64) (encoded []byte) {
	for _, value := range values {
		encoded = binary.LittleEndian.AppendUint64(encoded, value)
	}
	return encoded
}

func text(value string) []byte {
	return append([]byte(value), make([]byte, wordBytes-len(value)%wordBytes)...)
}

func message(kind uint64, parts ...[]byte) []byte {
	body := slices.Concat(parts...)
	return append(words(uint64(len(body)/wordBytes)|kind<<32), body...)
}

var openMessage = message(requestOpen, text(embeddedDatabase), words(0), text(""))

type rawConnection struct{ net.Conn }

func (v *visit) connectRaw(node *embeddedNode, version uint64) rawConnection {
	connection := must(net.Dial("tcp", node.address))
	v.atEnd(func() { connection.Close() })
	must(connection.Write(words(version)))
	return rawConnection{connection}
}

// ask returns the next answer after sending these bytes.
func (c rawConnection) ask(request []byte) (kind byte, body []byte) {
	must(c.Write(request))
	header := make([]byte, wordBytes)
	must(io.ReadFull(c, header))
	body = make([]byte, wordBytes*binary.LittleEndian.Uint32(header))
	must(io.ReadFull(c, body))
	return header[4], body
}

func (c rawConnection) answerTo(request []byte) []byte {
	kind, body := c.ask(request)
	expect(kind != answerFailure, "got the failure %q", body)
	return body
}

func (c rawConnection) expectFailure(request []byte, code uint64) {
	kind, body := c.ask(request)
	equals(kind, answerFailure)
	equals(binary.LittleEndian.Uint64(body), code)
}

func misplacedRequestsAreRefused(v *visit) {
	cluster := v.embed(2)
	leader, follower := v.connectRaw(cluster[0], protocolVersion), v.connectRaw(cluster[1], protocolVersion)
	for _, request := range [][]byte{
		message(requestPrepare, words(0), text(addRow)),
		message(requestExec, words(0)),
		message(requestQuery, words(0)),
		message(requestExecText, words(0), text(addRow)),
		message(requestQueryText, words(0), text(addRow)),
	} {
		leader.expectFailure(request, codeNotFound)
		follower.expectFailure(request, driver.ErrIoErrNotLeader)
	}
	leader.expectFailure(message(requestFinalize, words(0)), codeNotFound)
	leader.answerTo(message(requestInterrupt, words(0)))
	follower.expectFailure(openMessage, driver.ErrIoErrNotLeader)
	leader.answerTo(openMessage)
	leader.expectFailure(message(requestExecText, words(1), text(addRow)), codeNotFound)
}

func olderFormsAreServed(v *visit) {
	cluster := v.embed(2)
	first, second := cluster[0], cluster[1]
	legacy := v.connectRaw(first, legacyVersion)
	equals(legacy.answerTo(message(requestLeader, words(0))), text(first.address))
	withoutRoles := slices.Concat(words(2, first.ID()), text(first.address), words(second.ID()), text(second.address))
	equals(legacy.answerTo(message(requestCluster, words(0))), withoutRoles)
	legacy.answerTo(message(requestAssign, words(second.ID())))
	equals(v.rolesAt(first), []client.NodeRole{voter, voter})
	equals(len(must(io.ReadAll(v.connectRaw(first, protocolVersion+1)))), 0)
}

func requestsAreFramed(v *visit) {
	node := v.embed(1)[0]
	raw := v.connectRaw(node, protocolVersion)
	for piece := range slices.Chunk(openMessage, 3) {
		must(raw.Write(piece))
		time.Sleep(time.Millisecond)
	}
	raw.answerTo(nil)
	raw.answerTo(slices.Repeat(message(requestExecText, words(0), text(addRow)), 2))
	raw.answerTo(nil)
	equals(v.count(v.open(node)), 2)
}

func hangUpsAreHarmless(v *visit) {
	cluster := v.embed(3)
	for _, request := range [][]byte{
		nil,
		openMessage[:3],
		openMessage[:wordBytes+3],
		slices.Concat(openMessage, message(requestExecText, words(0), text("BEGIN; "+addRow))),
		slices.Concat(openMessage, message(requestPrepare, words(0), text(addRow))),
		message(requestConnect, words(strangerID), text(newAddress(loopback))),
		message(requestConnect, words(strangerID)),
		message(requestAdd, words(strangerID), text(newAddress(loopback))),
		message(requestRemove, words(strangerID)),
		message(requestTransfer, words(cluster[1].ID())),
	} {
		raw := v.connectRaw(cluster[0], protocolVersion)
		must(raw.Write(request))
		succeeds(raw.Close())
		v.eventually(func() { v.exec(v.open(cluster[2]), addRow) })
	}
}

func stopsEndChanges(v *visit) {
	for _, kind := range []uint64{requestRemove, requestTransfer} {
		cluster := v.embed(2)
		succeeds(v.clientOf(cluster[0]).Assign(v, cluster[1].ID(), voter))
		succeeds(v.clientOf(cluster[0]).Add(v, client.NodeInfo{ID: strangerID, Address: newAddress(loopback), Role: spare}))
		subject := map[uint64]uint64{requestRemove: strangerID, requestTransfer: cluster[1].ID()}[kind]
		cluster[1].stop()
		must(v.connectRaw(cluster[0], protocolVersion).Write(message(kind, words(subject))))
		time.Sleep(shortTimeout)
		cluster[0].stop()
	}
}
