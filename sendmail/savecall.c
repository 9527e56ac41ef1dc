//go:build cgo

// The Go runtime reserves more than 1 GB of address space before any Go code runs, and aborts if it cannot. Dovecot calls
// sendmail under a limit of 256 MB. Under such a limit, the constructor below saves the arguments and the input in the drop
// directory instead, in the format that package submit describes. It has no privileges, and leaves all checks of the
// message to the forwarder.

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sysexits.h>
#include <unistd.h>

#ifdef __GLIBC__ // other C libraries pass no arguments to constructors
#include <malloc.h>

// Go never starts in less than LEAST_FOR_GO. ENOUGH_FOR_GO also covers the largest of our programs and its threads.
#define LEAST_FOR_GO ((rlim_t)1024 << 20)
#define ENOUGH_FOR_GO ((rlim_t)1792 << 20)

// mode is what a call does with standard input.
enum mode { SENDS_NOTHING, SENDS_TO_EOF, SENDS_TO_DOT };

// temp_name is the incomplete file, or "".
static char temp_name[PATH_MAX];

// fail removes the incomplete file, prints a message with an optional detail, and exits.
static _Noreturn void fail(int status, const char *text, const char *detail) {
	unlink(temp_name);
	fprintf(stderr, "sendmail: %s%s%s\n", text, detail ? ": " : "", detail ? detail : "");
	_exit(status);
}

// require fails temporarily unless a system call has succeeded.
static void require(int ok) {
	if (!ok) {
		fail(EX_TEMPFAIL, "cannot save the message in the drop directory, which is needed under this address space limit", strerror(errno));
	}
}

// find_mode returns the mode of a call, and fails if it obviously lacks an argument. It returns SENDS_TO_EOF if the meaning of
// a dot is in doubt. The option letters are those of commandline.go.
static enum mode find_mode(const char *name, char **args) {
	if (strcmp(name, "mailq") == 0 || strcmp(name, "runq") == 0) {
		return SENDS_NOTHING;
	}
	int exim = strncmp(name, "exim", 4) == 0;
	int dot_ends = strcmp(name, "rmail") != 0;
	int from_header = 0;
	while (*args && (*args)[0] == '-' && (*args)[1]) {
		const char *word = *args++;
		if (strcmp(word, "--") == 0) {
			break;
		}
		const char *option = word + 1;
		for (; *option && strchr(exim ? "cGiJmnsTtUvx" : "cEGiJmnsTtUvx", *option); option++) {
			from_header |= *option == 't';
			dot_ends &= *option != 'i';
		}
		if (!*option || *option == 'd' || *option == 'E') {
			continue;
		}
		if (!strchr(exim ? "ABbCDeFfhLOoprVX" : "ABbCDeFfhLMNOoprRVX", *option)) {
			return SENDS_NOTHING;
		}
		const char *value = option[1] ? option + 1 : *args++;
		if (!value) {
			fail(EX_USAGE, "this option requires a value", word);
		}
		if (*option == 'b' && strcmp(value, "m") != 0 && strcmp(value, "a") != 0 && strcmp(value, "nq") != 0) {
			return SENDS_NOTHING;
		}
		if (*option == 'O' || (*option == 'o' && (exim || *value == 'i'))) {
			dot_ends = 0;
		}
	}
	if (!*args && !from_header) {
		fail(EX_USAGE, "no recipients: list them after the options, or use -t to read them from the header", NULL);
	}
	return dot_ends ? SENDS_TO_DOT : SENDS_TO_EOF;
}

// is_trusted is checkOwnership of config.go for one result of stat or lstat.
static int is_trusted(const struct stat *s) {
	return (s->st_uid == 0 || s->st_uid == geteuid()) && !(S_ISREG(s->st_mode) && (s->st_mode & S_IWOTH));
}

// find_drop_directory stores the drop directory in dir. It reads the key only in its plain form, "drop: PATH" on a line of
// its own, and fails on any other, so that no message is left where no forwarder looks.
static void find_drop_directory(char dir[PATH_MAX]) {
	const char *named = getenv("QUORUMTA_CLIENT");
	const char *path = named && *named ? named : "/etc/quorumta/client.yaml";
	strcpy(dir, "/var/spool/quorumta");
	FILE *config = fopen(path, "r");
	if (!config && (errno != ENOENT || path == named)) {
		fail(EX_CONFIG, path, strerror(errno));
	}
	char *line = NULL;
	size_t capacity = 0;
	for (ssize_t n; config && (n = getline(&line, &capacity, config)) > 0;) {
		if (strlen(line) != (size_t)n) {
			fail(EX_CONFIG, path, "convert this file to UTF-8");
		}
		char *comment = line[0] == '#' ? line : strstr(line, " #");
		if (comment) {
			*comment = 0;
		}
		if (!strstr(line, "drop:") && !strstr(line, "drop\":") && !strstr(line, "drop :")) {
			continue;
		}
		char value[1024], extra;
		if (sscanf(line, "drop: \"%1023[^\"\\]\" %c", value, &extra) != 1 && sscanf(line, "drop: '%1023[^']' %c", value, &extra) != 1 &&
			sscanf(line, "drop: %1023[^] \t\r\n\"'&*!|>~[{] %c", value, &extra) != 1) {
			fail(EX_CONFIG, path, "under this address space limit, write the drop directory as \"drop: PATH\" on a line of its own");
		}
		struct stat link, target;
		if (lstat(path, &link) != 0 || fstat(fileno(config), &target) != 0 || !is_trusted(&link) || !is_trusted(&target)) {
			fail(EX_CONFIG, path, "refusing to use a file that another user can write");
		}
		const char *slash = strrchr(path, '/');
		int prefix = value[0] == '/' || !slash ? 0 : slash + 1 - path;
		require(snprintf(dir, PATH_MAX, "%.*s%s", prefix, path, value) < PATH_MAX);
	}
}

// copy_input copies standard input to out. If dot_ends is set, it stops after a line with a single dot, because the caller
// may keep the pipe open.
static void copy_input(FILE *out, int dot_ends) {
	enum { LINE_START, AFTER_DOT, AFTER_DOT_CR, IN_LINE } state = LINE_START;
	for (int c; (c = getchar_unlocked()) != EOF;) {
		require(putc_unlocked(c, out) != EOF);
		if (c == '\n' && dot_ends && (state == AFTER_DOT || state == AFTER_DOT_CR)) {
			return;
		}
		if (c == '\n') {
			state = LINE_START;
		} else if (c == '.' && state == LINE_START) {
			state = AFTER_DOT;
		} else if (c == '\r' && state == AFTER_DOT) {
			state = AFTER_DOT_CR;
		} else {
			state = IN_LINE;
		}
	}
	if (ferror(stdin)) {
		fail(EX_IOERR, "cannot read the message", strerror(errno));
	}
}

// save_call durably stores a call, with the steps of DropDir.writeMessage.
static void save_call(const char *name, int count, char **args, enum mode mode) {
	char dir[PATH_MAX], file_name[27] = {0}, final_name[PATH_MAX];
	find_drop_directory(dir);
	require(getentropy(file_name, 26) == 0);
	for (int i = 0; i < 26; i++) {
		file_name[i] = "abcdefghijklmnopqrstuvwxyz234567"[file_name[i] & 31];
	}
	require(snprintf(final_name, PATH_MAX, "%s/%s.call", dir, file_name) < PATH_MAX);
	require(snprintf(temp_name, PATH_MAX, "%s/.%s.call", dir, file_name) < PATH_MAX);
	require(fcntl(STDIN_FILENO, F_GETFD) >= 0); // otherwise the file would become standard input
	int fd = open(temp_name, O_WRONLY | O_CREAT | O_EXCL, 0600);
	struct stat dir_stat, file_stat;
	require(fd >= 0 && stat(dir, &dir_stat) == 0 && fstat(fd, &file_stat) == 0);
	require(fchmod(fd, file_stat.st_gid == dir_stat.st_gid ? 0640 : 0644) == 0);
	FILE *out = fdopen(fd, "w");
	require(out != NULL);
	fprintf(out, "quorumta-client call %d%c%s%c", count + 1, 0, name, 0);
	for (int i = 0; i < count; i++) {
		fwrite(args[i], 1, strlen(args[i]) + 1, out);
	}
	copy_input(out, mode == SENDS_TO_DOT);
	require(fflush(out) == 0 && !ferror(out) && fsync(fd) == 0 && rename(temp_name, final_name) == 0);
	strcpy(temp_name, final_name); // the caller retries after a failure, so the file must not remain
	int dir_fd = open(dir, O_RDONLY);
	require((dir_fd >= 0 ? fsync(dir_fd) : syncfs(fd)) == 0);
}

// is_command is IsCommandName of cli.go.
static int is_command(const char *name) {
	static const char *const names[] = {"sendmail", "mailq", "newaliases", "rmail", "runq", "exim", "exim4"};
	for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
		if (strcmp(name, names[i]) == 0) {
			return 1;
		}
	}
	return 0;
}

// before_runtime returns unless the program is a sendmail command whose address space is too small for Go.
__attribute__((constructor)) static void before_runtime(int argc, char **argv) {
	struct rlimit limit;
	if (argc < 1 || getrlimit(RLIMIT_AS, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY) {
		return;
	}
	const char *name = basename(argv[0]);
	int used = 1;
	if (strncmp(name, "quorumta-client", 15) == 0 && argc > 1) {
		name = argv[used++];
	}
	if (!is_command(name)) {
		return;
	}
	mallopt(M_ARENA_MAX, 1); // each thread would reserve another 64 MB
	if (limit.rlim_cur >= ENOUGH_FOR_GO) {
		return;
	}
	if (strcmp(name, "newaliases") == 0) { // it does nothing
		_exit(0);
	}
	enum mode mode = find_mode(name, argv + used);
	if (mode != SENDS_NOTHING) {
		save_call(name, argc - used, argv + used, mode);
		_exit(0);
	}
	if (limit.rlim_cur < LEAST_FOR_GO) {
		fail(EX_TEMPFAIL, "only sending a message works under this address space limit; raise it with ulimit -v", NULL);
	}
}
#endif
