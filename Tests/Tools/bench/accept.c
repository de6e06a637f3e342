// accept.c - a milter on libmilter that accepts all mail; see filtering.py.
//
//     accept SOCKET all|end|hold
//
// all: wants every stage. end: wants only the end of the message. hold: as all, but its last answer
// waits until "r" is read from standard input. For each "c" read there, it prints the number of
// messages that have reached their end. It ends when standard input does.

#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <libmilter/mfapi.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t released = PTHREAD_COND_INITIALIZER;
static bool is_holding;
static long messages;

static sfsistat on_connect(SMFICTX *context, char *name, _SOCK_ADDR *address) {
    return SMFIS_CONTINUE;
}
static sfsistat on_helo(SMFICTX *context, char *name) { return SMFIS_CONTINUE; }
static sfsistat on_address(SMFICTX *context, char **words) { return SMFIS_CONTINUE; }
static sfsistat on_field(SMFICTX *context, char *name, char *value) { return SMFIS_CONTINUE; }
static sfsistat on_step(SMFICTX *context) { return SMFIS_CONTINUE; }
static sfsistat on_body(SMFICTX *context, unsigned char *bytes, size_t count) {
    return SMFIS_CONTINUE;
}

static sfsistat on_end(SMFICTX *context) {
    pthread_mutex_lock(&lock);
    messages += 1;
    while (is_holding) pthread_cond_wait(&released, &lock);
    pthread_mutex_unlock(&lock);
    return SMFIS_CONTINUE;
}

static void *obey(void *unused) {
    for (int letter; (letter = getchar()) != EOF;) {
        pthread_mutex_lock(&lock);
        if (letter == 'c') dprintf(STDOUT_FILENO, "%ld\n", messages);
        if (letter == 'r') is_holding = false;
        pthread_cond_broadcast(&released);
        pthread_mutex_unlock(&lock);
    }
    _exit(0);
}

int main(int count, char **arguments) {
    if (count != 3) return 2;
    is_holding = strcmp(arguments[2], "hold") == 0;
    // libmilter tells the relay to leave out each stage that has no function.
    struct smfiDesc filter = {
        .xxfi_name = "accept", .xxfi_version = SMFI_VERSION, .xxfi_eom = on_end};
    if (strcmp(arguments[2], "end") != 0) {
        filter.xxfi_connect = on_connect;
        filter.xxfi_helo = on_helo;
        filter.xxfi_envfrom = filter.xxfi_envrcpt = on_address;
        filter.xxfi_data = filter.xxfi_eoh = on_step;
        filter.xxfi_header = on_field;
        filter.xxfi_body = on_body;
    }
    umask(0);  // Postfix connects under an account of its own.
    pthread_t thread;
    if (smfi_setconn(arguments[1]) != MI_SUCCESS || smfi_setbacklog(1024) != MI_SUCCESS
        || smfi_register(filter) != MI_SUCCESS || smfi_opensocket(true) != MI_SUCCESS
        || pthread_create(&thread, NULL, obey, NULL) != 0) {
        return 1;
    }
    return smfi_main() == MI_SUCCESS ? 0 : 1;
}
