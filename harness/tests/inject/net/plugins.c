// Loads two libraries in turn, and starts a child with `START` before it calls each. The tracer scans the memory of every new child,
// so it finds the library there first. Both libraries have their function at the same offset, with different first bytes.
#ifdef PLUGIN
__asm__(".text; .globl in_plugin; .type in_plugin, @function; in_plugin:" PLUGIN "; ret; .skip 16; .size in_plugin, 16");
#else
#define _GNU_SOURCE
#include <assert.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <sched.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

static char stack[1 << 16];
static int child(void *unused) { return 0; }
static void by_spawn(void) { assert(system(":") == 0); }
static void by_vfork(void) { if (vfork() == 0) _exit(0); }
static void by_clone(void) { clone(child, stack + sizeof stack, CLONE_VM | SIGCHLD, NULL); }

int main(void) {
    for (int file = creat("progress", 0600), round = 0;; round++, usleep(2000)) {
        // Each is loaded twice in a row.
        int number = round / 2 % 2;
        void *library = dlopen(number ? "./one.so" : "./zero.so", RTLD_NOW);
        int (*in_plugin)(void) = dlsym(library, "in_plugin");
        START();
        wait(NULL);
        if (round % 2) assert(in_plugin() == number);
        dlclose(library);
        assert(write(file, "", 1) == 1);
    }
}
#endif
