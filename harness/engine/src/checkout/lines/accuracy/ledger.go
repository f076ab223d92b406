// A ledger that replays a script, with many branches that the script never takes.
package main

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"sort"
	"strconv"
	"strings"
)

const script = `open alice 100
open bob 5
# A comment.
move alice bob 30
move bob carol 1
move bob alice 500
close bob
open carol 0
close carol
interest 3`

type account struct {
	name     string
	balance  int64
	isFrozen bool
	changes  []int64
}

type ledger struct {
	accounts map[string]*account
	journal  bytes.Buffer
	term     uint32
	refused  int
	lastErr  error
}

var errUnknown = errors.New("no such account")

func (l *ledger) find(name string) (*account, error) {
	found, ok := l.accounts[name]
	if !ok {
		return nil, fmt.Errorf("%s: %w", name, errUnknown)
	}
	if found.isFrozen {
		l.refused++
		return nil, fmt.Errorf("%s is frozen in term %d", name, l.term)
	}
	return found, nil
}

func (l *ledger) open(name, amount string) error {
	balance, err := strconv.ParseInt(amount, 10, 64)
	if err != nil {
		return fmt.Errorf("the balance of %s: %w", name, err)
	}
	if balance < 0 {
		balance = 0
	}
	if strings.ContainsAny(name, "/:") {
		return fmt.Errorf("%q is no name, so %s is not paid in", name, amount)
	}
	if old, ok := l.accounts[name]; ok {
		old.balance += balance
		old.changes = append(old.changes, balance)
		return nil
	}
	l.accounts[name] = &account{name: name, balance: balance}
	return nil
}

func (l *ledger) move(from, to, text string) error {
	amount, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return fmt.Errorf("from %s to %s: %w", from, to, err)
	}
	source, err := l.find(from)
	if err != nil {
		return fmt.Errorf("paying %s: %w", to, err)
	}
	target, err := l.find(to)
	if err != nil {
		return fmt.Errorf("paid by %s: %w", from, err)
	}
	if source == target {
		return nil
	}
	fee := int64(1)
	if amount > 1000 {
		fee += amount / 100
	}
	if source.balance < amount+fee {
		return fmt.Errorf("%s lacks %d", from, amount+fee-source.balance)
	}
	source.balance -= amount + fee
	target.balance += amount
	if target.balance > 1<<40 {
		target.isFrozen = true
		l.lastErr = fmt.Errorf("%s is too rich after %s", to, text)
	}
	source.changes = append(source.changes, -amount)
	target.changes = append(target.changes, amount)
	return nil
}

func (l *ledger) close(name string) error {
	closed, err := l.find(name)
	if err != nil {
		return err
	}
	if closed.balance != 0 {
		return fmt.Errorf("%s still has %d", name, closed.balance)
	}
	delete(l.accounts, name)
	return nil
}

func (l *ledger) interest(text string) error {
	percent, err := strconv.Atoi(text)
	if err != nil {
		return fmt.Errorf("interest of %s: %w", text, err)
	}
	for _, one := range l.accounts {
		if one.isFrozen {
			continue
		}
		gain := one.balance * int64(percent) / 100
		if gain > 50 {
			gain >>= 1
		}
		one.balance += gain
	}
	return nil
}

func (l *ledger) apply(line string) error {
	words := strings.Fields(line)
	if len(words) == 0 {
		return fmt.Errorf("the line %q is empty", line)
	}
	switch words[0] {
	case "open":
		return l.open(words[1], words[2])
	case "move":
		return l.move(words[1], words[2], words[3])
	case "close":
		return l.close(words[1])
	case "interest":
		return l.interest(words[1])
	case "freeze":
		frozen, err := l.find(words[1])
		if err == nil {
			frozen.isFrozen = true
		}
		return err
	case "term":
		l.term++
		return nil
	}
	return fmt.Errorf("%s is no command", words[0])
}

func (l *ledger) record(w io.Writer, line string) error {
	var head [12]byte
	binary.LittleEndian.PutUint32(head[0:], l.term)
	binary.LittleEndian.PutUint32(head[4:], uint32(len(line)))
	binary.LittleEndian.PutUint32(head[8:], crc32.ChecksumIEEE([]byte(line)))
	if _, err := w.Write(head[:]); err != nil {
		l.lastErr = err
		return fmt.Errorf("the head of %q: %w", line, err)
	}
	written, err := io.WriteString(w, line)
	if err != nil {
		l.lastErr = err
		return err
	}
	if written < len(line) {
		return io.ErrShortWrite
	}
	return nil
}

func replay(r io.Reader, into *ledger) (int, error) {
	count := 0
	for {
		head := make([]byte, 12)
		_, err := io.ReadFull(r, head)
		if err == io.EOF {
			break
		}
		if err != nil {
			return count, fmt.Errorf("the head of entry %d: %w", count, err)
		}
		term := binary.LittleEndian.Uint32(head)
		if term < into.term {
			return count, fmt.Errorf("term %d after %d", term, into.term)
		}
		body := make([]byte, binary.LittleEndian.Uint32(head[4:]))
		if _, err := io.ReadFull(r, body); err != nil {
			into.lastErr = err
			return count, err
		}
		if crc32.ChecksumIEEE(body) != binary.LittleEndian.Uint32(head[8:]) {
			into.refused++
			continue
		}
		if err := into.apply(string(body)); err != nil {
			return count, fmt.Errorf("entry %d, %s: %w", count, body, err)
		}
		count++
	}
	return count, nil
}

func differences(one, other *ledger) []string {
	var found []string
	for name, own := range one.accounts {
		copied, err := other.find(name)
		if err != nil {
			found = append(found, name+" is lost")
			continue
		}
		if copied.balance != own.balance {
			found = append(found, fmt.Sprint(name, own.balance, copied.balance))
		}
		for index, change := range own.changes {
			if index >= len(copied.changes) {
				found = append(found, name+" has fewer changes")
				break
			}
			if change != copied.changes[index] {
				found = append(found, fmt.Sprint(name, index, change))
			}
		}
	}
	sort.Strings(found)
	return found
}

func main() {
	first := &ledger{accounts: map[string]*account{}}
	lines := bufio.NewScanner(strings.NewReader(script))
	for lines.Scan() {
		line := lines.Text()
		if strings.HasPrefix(line, "#") {
			continue
		}
		if err := first.apply(line); err != nil {
			fmt.Println("refused:", err)
			first.refused++
			continue
		}
		if err := first.record(&first.journal, line); err != nil {
			fmt.Println("not recorded:", line, err)
			os.Exit(1)
		}
	}
	second := &ledger{accounts: map[string]*account{}}
	count, err := replay(&first.journal, second)
	if err != nil {
		fmt.Println("not replayed:", err, first.refused)
		os.Exit(1)
	}
	if found := differences(first, second); len(found) > 0 {
		fmt.Println(strings.Join(found, "\n"), count)
		os.Exit(1)
	}
	fmt.Println(count, "entries")
}
