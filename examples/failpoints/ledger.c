// Durable sets over HTTP: a log with one record per page, and a manifest with the number of committed records.
// Usage: ledger HOST PORT DIRECTORY BUG
//
//   BUG                  nemesis that exposes it
//   shared-buffer        hold
//   acks-early           hold-kill
//   lock-timeout         file-delay
//   unlinks-first        file-kill
//   renames-unsynced     file-power-failure
//   ignores-errors       file-error
//   retries-fsync        disk-fsync-error
//   no-directory-sync    disk-lose-entries
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define PAGE 4096
#define HAS_BUG(name) (strcmp(bug, name) == 0)
#define CHECK(call) do { if ((call) < 0 && !HAS_BUG("ignores-errors")) perror(#call), _exit(1); } while (0)

struct record { char key[64]; long value; };

static const char *bug;
static int log_file, directory;
static long committed;
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;

static void append(const struct record *record, long index) {
    CHECK(pwrite(log_file, record, sizeof *record, index * PAGE));
    if (HAS_BUG("retries-fsync")) while (fsync(log_file) < 0) {}
    else CHECK(fsync(log_file));
}

static void commit(long count) {
    int file = open("manifest.new", O_WRONLY | O_CREAT | O_TRUNC, 0600);
    CHECK(file);
    CHECK(write(file, &count, sizeof count));
    if (!HAS_BUG("renames-unsynced")) CHECK(fsync(file));
    if (HAS_BUG("unlinks-first")) unlink("manifest");
    CHECK(rename("manifest.new", "manifest"));
    if (HAS_BUG("renames-unsynced")) CHECK(fsync(file));
    if (!HAS_BUG("no-directory-sync")) CHECK(fsync(directory));
    close(file);
    committed = count;
}

static void respond(int client, const char *body) {
    dprintf(client, "HTTP/1.1 200 OK\r\nContent-Length: %zu\r\n\r\n%s", strlen(body), body);
}

static void add(int client, const struct record *request) {
    struct record record = *request;
    struct timespec deadline;
    clock_gettime(CLOCK_MONOTONIC, &deadline);
    deadline.tv_sec += HAS_BUG("lock-timeout") ? 1 : 86400;
    int is_locked = pthread_mutex_clocklock(&mutex, CLOCK_MONOTONIC, &deadline) == 0;
    if (HAS_BUG("acks-early")) respond(client, "");
    long index = committed;
    append(&record, index);
    commit(index + 1);
    if (is_locked) pthread_mutex_unlock(&mutex);
    if (!HAS_BUG("acks-early")) respond(client, "");
}

static void list(int client, const char *key) {
    char *body;
    size_t length, found = 0;
    FILE *text = open_memstream(&body, &length);
    pthread_mutex_lock(&mutex);
    long count = committed;
    pthread_mutex_unlock(&mutex);
    fputc('[', text);
    for (long index = 0; index < count; index++) {
        struct record record = {0};
        CHECK(pread(log_file, &record, sizeof record, index * PAGE));
        if (strcmp(record.key, key) == 0) fprintf(text, "%s%ld", found++ ? "," : "", record.value);
    }
    fputc(']', text);
    fclose(text);
    respond(client, body);
    free(body);
}

static void *serve(void *argument) {
    static struct record shared;
    struct record own, *request = HAS_BUG("shared-buffer") ? &shared : &own;
    int client = (long)argument;
    FILE *input = fdopen(client, "r");
    char line[1024];
    while (fgets(line, sizeof line, input)) {
        if (sscanf(line, "POST /%63[^/]/%ld", request->key, &request->value) == 2) add(client, request);
        if (sscanf(line, "GET /%63s", own.key) == 1) list(client, own.key);
    }
    fclose(input);
    return NULL;
}

static void recover(void) {
    CHECK(directory = open(".", O_RDONLY));
    CHECK(log_file = open("log", O_RDWR | O_CREAT, 0600));
    // Clients are about to see the last rename, which may not be durable yet.
    CHECK(fsync(directory));
    int manifest = open("manifest", O_RDONLY);
    if (manifest >= 0 || errno != ENOENT) CHECK(read(manifest, &committed, sizeof committed));
    close(manifest);
}

int main(int count, char **arguments) {
    if (count != 5) return fputs("usage: ledger HOST PORT DIRECTORY BUG\n", stderr), 2;
    bug = arguments[4];
    signal(SIGPIPE, SIG_IGN);
    CHECK(chdir(arguments[3]));
    recover();
    struct sockaddr_in address = {AF_INET, htons(atoi(arguments[2])), {inet_addr(arguments[1])}, {0}};
    int listener = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    CHECK(setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on));
    CHECK(setsockopt(listener, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on));
    CHECK(bind(listener, (struct sockaddr *)&address, sizeof address));
    CHECK(listen(listener, 128));
    for (;;) {
        pthread_t thread;
        long client = accept(listener, NULL, NULL);
        if (client >= 0 && pthread_create(&thread, NULL, serve, (void *)client) == 0) pthread_detach(thread);
    }
}
