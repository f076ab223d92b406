/* trace SITES PROGRAM: runs the program with a breakpoint at each offset in the file SITES, and prints those that it hits. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ptrace.h>
#include <sys/user.h>
#include <sys/wait.h>
#include <unistd.h>

#define MAX_OFFSET (1 << 25)

static unsigned char is_site[MAX_OFFSET], original[MAX_OFFSET];

static void require(int holds, const char *what)
{
	if (!holds) {
		perror(what);
		exit(1);
	}
}

/* The address of the first mapping, which is the start of the program's file. */
static unsigned long base_of(pid_t child)
{
	char path[64];
	unsigned long base;
	sprintf(path, "/proc/%d/maps", child);
	FILE *maps = fopen(path, "r");
	require(maps && fscanf(maps, "%lx", &base) == 1, path);
	return base;
}

int main(int count, char **arguments)
{
	require(count == 3, "usage");
	pid_t child = fork();
	if (child == 0) {
		dup2(open("/dev/null", O_WRONLY), STDOUT_FILENO);
		require(ptrace(PTRACE_TRACEME, 0, 0, 0) == 0, "ptrace");
		execv(arguments[2], arguments + 2);
		require(0, arguments[2]);
	}
	int status;
	require(waitpid(child, &status, 0) == child && WIFSTOPPED(status), "start");
	ptrace(PTRACE_SETOPTIONS, child, 0, PTRACE_O_TRACECLONE | PTRACE_O_EXITKILL);

	char path[64];
	sprintf(path, "/proc/%d/mem", child);
	int memory = open(path, O_RDWR);
	unsigned long base = base_of(child), offset;
	FILE *sites = fopen(arguments[1], "r");
	require(sites != NULL, arguments[1]);
	while (fscanf(sites, "%lu", &offset) == 1) {
		require(offset < MAX_OFFSET, "offset");
		if (is_site[offset])
			continue;
		is_site[offset] = 1;
		require(pread(memory, &original[offset], 1, base + offset) == 1, "read");
		require(pwrite(memory, "\xcc", 1, base + offset) == 1, "write");
	}

	ptrace(PTRACE_CONT, child, 0, 0);
	for (pid_t thread; (thread = waitpid(-1, &status, __WALL)) > 0;) {
		if (!WIFSTOPPED(status)) {
			if (thread == child)
				return status != 0;
			continue;
		}
		long signal = WSTOPSIG(status);
		struct user_regs_struct registers;
		if (signal == SIGTRAP && status >> 16 == 0 && ptrace(PTRACE_GETREGS, thread, 0, &registers) == 0) {
			offset = --registers.rip - base;
			require(offset < MAX_OFFSET && is_site[offset], "trap");
			require(pwrite(memory, &original[offset], 1, base + offset) == 1, "restore");
			ptrace(PTRACE_SETREGS, thread, 0, &registers);
			printf("%lu\n", offset);
		}
		/* A new thread begins with SIGSTOP. */
		ptrace(PTRACE_CONT, thread, 0, signal == SIGTRAP || signal == SIGSTOP ? 0 : signal);
	}
	return 1;
}
