// Does what disturbs a tracer: threads, forks, execs, real-time signals and calls into a shared library. It appends the first
// byte of `in_child` to `progress` in each round, and exits if a result is wrong.
#ifdef LIBRARY
long in_library(long n) { return n + 2; }
#else
#include <assert.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

long in_library(long);
static volatile int signals;

static void in_handler(int number) { signals++; }
static void *in_thread(void *n) { return (char *)n + 1; }
static int in_child(void) { return 7; }
static int after_exec(void) { return 8; }

static void *bystander(void *unused) {
    for (int file = creat("bystander", 0600);; usleep(2000)) assert(write(file, "", 1) == 1 && time(NULL) > 0);
}

static void *work(void *program) {
    pthread_t thread;
    pthread_create(&thread, NULL, bystander, NULL);
    signal(SIGRTMIN, in_handler);
    for (long file = creat("progress", 0600), round = 0;; round++, usleep(2000)) {
        void *result;
        int status;
        pthread_create(&thread, NULL, in_thread, (void *)round);
        pthread_join(thread, &result);
        raise(SIGRTMIN);
        assert((long)result == round + 1 && signals == round + 1 && in_library(round) == round + 2);
        if (fork() == 0) _exit(in_child());
        assert(wait(&status) > 0 && status == 7 << 8);
        if (vfork() == 0) _exit(execl(program, "busy", "again", NULL));
        assert(wait(&status) > 0 && status == 8 << 8);
        if (access("trap", F_OK) == 0) __asm__("int3");
        assert(write(file, in_child, 1) == 1);
    }
}

int main(int count, char **arguments) {
    if (count > 1) return after_exec();
#ifdef MAIN_EXITS
    pthread_t thread;
    pthread_create(&thread, NULL, work, arguments[0]);
    pthread_exit(NULL);
#endif
    work(arguments[0]);
}
#endif
