// accept.c - a milter on libmilter that accepts all mail; see filtering.py.
//
//     accept SOCKET all|end
//
// all: wants every stage. end: wants only the end of the message. For each byte on standard input,
// it prints the number of messages so far. It ends when standard input does.

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <libmilter/mfapi.h>

static atomic_long messages;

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
    messages += 1;
    return SMFIS_CONTINUE;
}

static void *report(void *unused) {
    while (getchar() != EOF) dprintf(STDOUT_FILENO, "%ld\n", (long)messages);
    _exit(0);
}

int main(int count, char **arguments) {
    if (count != 3) return 2;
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
        || pthread_create(&thread, NULL, report, NULL) != 0) {
        return 1;
    }
    return smfi_main() == MI_SUCCESS ? 0 : 1;
}
