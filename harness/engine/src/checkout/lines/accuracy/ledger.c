/* A ledger that replays a script, with many branches that the script never takes. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct account {
	char *name;
	long balance;
	int is_frozen;
	struct account *next;
};

struct ledger {
	struct account *accounts;
	char *journal;
	size_t journal_bytes;
	unsigned term;
	int refused;
};

const char *script[] = { "open alice 100", "open bob 5", "# A comment.", "move alice bob 30", "move bob carol 1",
	"move bob alice 500", "close bob", "open carol 0", "close carol", "interest 3", NULL };

static int find(struct ledger *ledger, const char *name, struct account **found)
{
	for (struct account *one = ledger->accounts; one; one = one->next) {
		if (strcmp(one->name, name) != 0)
			continue;
		if (one->is_frozen) {
			ledger->refused++;
			return EPERM;
		}
		*found = one;
		return 0;
	}
	return ENOENT;
}

static int parse(const char *text, long *number)
{
	char *end;
	errno = 0;
	*number = strtol(text, &end, 10);
	if (errno != 0)
		return errno;
	if (*end != '\0') {
		fprintf(stderr, "%s is no number\n", text);
		return EINVAL;
	}
	return 0;
}

static int open_account(struct ledger *ledger, const char *name, const char *amount)
{
	struct account *added;
	long balance;
	int error = parse(amount, &balance);
	if (error != 0)
		goto failed;
	if (balance < 0)
		balance = 0;
	if (find(ledger, name, &added) == 0) {
		added->balance += balance;
		return 0;
	}
	added = calloc(1, sizeof *added);
	if (added == NULL) {
		error = ENOMEM;
		goto failed;
	}
	added->name = strdup(name);
	if (added->name == NULL) {
		error = ENOMEM;
		goto allocated;
	}
	added->balance = balance;
	added->next = ledger->accounts;
	ledger->accounts = added;
	return 0;
allocated:
	free(added);
failed:
	fprintf(stderr, "%s is not opened\n", name);
	return error;
}

static int move(struct ledger *ledger, const char *from, const char *to, const char *text)
{
	struct account *source, *target;
	long amount, fee = 1;
	int error = parse(text, &amount);
	if (error != 0)
		return error;
	error = find(ledger, from, &source);
	if (error != 0)
		return error;
	error = find(ledger, to, &target);
	if (error != 0)
		return error;
	if (source == target)
		return 0;
	if (amount > 1000)
		fee += amount / 100;
	if (source->balance < amount + fee)
		return ERANGE;
	source->balance -= amount + fee;
	target->balance += amount;
	if (target->balance > 1L << 40) {
		target->is_frozen = 1;
		fprintf(stderr, "%s is too rich\n", to);
	}
	return 0;
}

static int close_account(struct ledger *ledger, const char *name)
{
	struct account *closed, **link = &ledger->accounts;
	int error = find(ledger, name, &closed);
	if (error != 0)
		return error;
	if (closed->balance != 0)
		return EBUSY;
	while (*link != closed)
		link = &(*link)->next;
	*link = closed->next;
	free(closed->name);
	free(closed);
	return 0;
}

static int interest(struct ledger *ledger, const char *text)
{
	long percent;
	if (parse(text, &percent) != 0)
		return EINVAL;
	for (struct account *one = ledger->accounts; one; one = one->next) {
		if (one->is_frozen)
			continue;
		long gain = one->balance * percent / 100;
		if (gain > 50)
			gain >>= 1;
		one->balance += gain;
	}
	return 0;
}

static int apply(struct ledger *ledger, const char *line)
{
	char words[4][32];
	int count = sscanf(line, "%31s %31s %31s %31s", words[0], words[1], words[2], words[3]);
	if (count < 1)
		return EINVAL;
	if (strcmp(words[0], "open") == 0)
		return open_account(ledger, words[1], words[2]);
	if (strcmp(words[0], "move") == 0)
		return move(ledger, words[1], words[2], words[3]);
	if (strcmp(words[0], "close") == 0)
		return close_account(ledger, words[1]);
	if (strcmp(words[0], "interest") == 0)
		return interest(ledger, words[1]);
	if (strcmp(words[0], "term") == 0) {
		ledger->term++;
		return 0;
	}
	fprintf(stderr, "%s is no command\n", words[0]);
	return EINVAL;
}

static int record(struct ledger *ledger, const char *line)
{
	size_t bytes = strlen(line) + 1;
	if (bytes > 100)
		return E2BIG;
	char *grown = realloc(ledger->journal, ledger->journal_bytes + bytes);
	if (grown == NULL) {
		ledger->refused++;
		return ENOMEM;
	}
	memcpy(grown + ledger->journal_bytes, line, bytes);
	ledger->journal = grown;
	ledger->journal_bytes += bytes;
	return 0;
}

static int differences(struct ledger *one, struct ledger *other)
{
	int count = 0;
	for (struct account *own = one->accounts, *copied; own; own = own->next) {
		if (find(other, own->name, &copied) != 0) {
			printf("%s is lost\n", own->name);
			count++;
			continue;
		}
		if (copied->balance != own->balance) {
			printf("%s has %ld\n", own->name, copied->balance);
			count++;
		}
	}
	return count;
}

int main(void)
{
	struct ledger first = { 0 }, second = { 0 };
	for (const char **line = script; *line; line++) {
		if (**line == '#')
			continue;
		int error = apply(&first, *line);
		if (error != 0) {
			printf("refused: %s\n", strerror(error));
			first.refused++;
			continue;
		}
		if (record(&first, *line) != 0) {
			printf("not recorded: %s\n", *line);
			return 1;
		}
	}
	for (size_t at = 0; at < first.journal_bytes; at += strlen(first.journal + at) + 1) {
		if (apply(&second, first.journal + at) != 0) {
			printf("not replayed at %zu\n", at);
			return 1;
		}
	}
	if (differences(&first, &second) > 0)
		return 1;
	return 0;
}
