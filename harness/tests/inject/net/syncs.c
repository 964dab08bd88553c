// Syncs and waits under timer signals. The first argument selects what it does. It works in `data`, and appends a byte to `progress`
// for each completed step.
#define _GNU_SOURCE
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static int log_file, progress;

static void append(int file) { assert(write(file, "x", 1) == 1); }
static void on_signal(int number) { time(NULL); }
static void on_counted_signal(int number) { append(open("signals", O_CREAT | O_WRONLY | O_APPEND, 0600)); }

static void start_timer(int flags) {
    sigaction(SIGALRM, &(struct sigaction){.sa_handler = on_signal, .sa_flags = flags}, NULL);
    setitimer(ITIMER_REAL, &(struct itimerval){{0, 1000}, {0, 1000}}, NULL);
}

static void await(const char *name) {
    while (access(name, F_OK)) usleep(1000);
}

static void *write_more(void *unused) {
    for (await("more");; usleep(1000)) append(log_file), append(progress);
}

static void *exec_later(void *unused) {
    await("more");
    return (void *)(long)execlp("sh", "sh", "-c", "exit 7", NULL);
}

static void fsync_by_aio(void) {
    static aio_context_t context;
    struct iocb request = {.aio_lio_opcode = IOCB_CMD_FSYNC, .aio_fildes = log_file}, *requests = &request;
    struct io_event event;
    assert(context || syscall(SYS_io_setup, 1, &context) == 0);
    assert(syscall(SYS_io_submit, context, 1, &requests) == 1);
    while (syscall(SYS_io_getevents, context, 1, 1, &event, NULL) != 1) {}
    assert(event.res == 0);
}

int main(int count, char **arguments) {
#define IS(mode) (strcmp(arguments[1], mode) == 0)
    pthread_t thread;
    sem_t never;
    sem_init(&never, 0, 0);
    sigaction(SIGRTMIN, &(struct sigaction){.sa_handler = on_counted_signal}, NULL);
    log_file = open("data/log", O_CREAT | O_WRONLY | O_APPEND | (IS("dsync") ? O_DSYNC : 0), 0600);
    progress = creat("progress", 0600);
    await("go");
    if (IS("collapse") || IS("insert") || IS("collapse-outside")) {
        int mode = IS("insert") ? FALLOC_FL_INSERT_RANGE : FALLOC_FL_COLLAPSE_RANGE;
        for (int n = 0; n < 2; n++) fallocate(IS("collapse-outside") ? progress : log_file, mode, 0, 4096);
        return 0;
    }
    if (IS("once") || IS("once-then-idle")) {
        append(log_file);
        creat("written", 0600);
        await("more");
        int result = syncfs(log_file);
        return IS("once") ? result != 0 : pause();
    }
    if (IS("writer") || IS("exec")) pthread_create(&thread, NULL, IS("exec") ? exec_later : write_more, NULL);
    if (count > 2) start_timer(strcmp(arguments[2], "restart") ? 0 : SA_RESTART);
    for (;; append(progress)) {
        struct timespec tomorrow = {time(NULL) + 86400};
        append(log_file);
        if (IS("sleep")) assert(clock_nanosleep(CLOCK_REALTIME, TIMER_ABSTIME, &tomorrow, NULL) == EINTR);
        else if (IS("semaphore")) assert(sem_timedwait(&never, &tomorrow) == -1 && errno == EINTR);
        else if (IS("syncfs")) { if (syncfs(log_file)) return 1; }
        else if (IS("syncfs-unchecked")) syncfs(log_file);
        else if (IS("aio")) fsync_by_aio();
        else if (!IS("dsync")) assert(fsync(log_file) == 0);
    }
}
