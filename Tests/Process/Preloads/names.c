// names.c - how long 10,000 questions take by libunbound and by c-ares, and what they cost.
//
//   gcc -O2 -o /tmp/names Tests/Process/Preloads/names.c -lcares -lunbound -lpthread
//   unshare --user --map-root-user --net sh -c 'ip link set lo up; /tmp/names'
//
// A name server on loopback answers each question with one MX record. The processor's time is that
// of the whole process but for the server's thread. See
// Docs/Internals/Architecture.md#dependencies.

#include <arpa/inet.h>
#include <ares.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <time.h>
#include <unbound.h>

enum { questions = 10000, questions_per_port = 100, ports_max = 100, give_up_seconds = 30 };

static int server, port;
static volatile double server_time;
static int asked, answered;

static double seconds(clockid_t clock)
{
    struct timespec time;
    clock_gettime(clock, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

static void *serve(void *unused)
{
    static const unsigned char record[] = {0xc0, 12, 0, 15, 0, 1, 0, 0, 1, 0, 0, 4, 0, 10, 0, 0};
    unsigned char message[4096];
    struct sockaddr_in peer;
    while (1) {
        socklen_t bytes = sizeof peer;
        int count = recvfrom(server, message, 512, 0, (struct sockaddr *)&peer, &bytes);
        if (count < 17) continue;
        int end = 12;
        while (message[end]) end += message[end] + 1;
        end += 5;
        // An answer with one record behind the question, and nothing else.
        memcpy(message + 2, "\x81\x80\0\1\0\1\0\0\0\0", 10);
        memcpy(message + end, record, sizeof record);
        message[end + 11] = 3;  // the preference and the root as the host
        sendto(server, message, end + 15, 0, (struct sockaddr *)&peer, bytes);
        server_time = seconds(CLOCK_THREAD_CPUTIME_ID);
    }
    return unused;
}

static void name_of(int number, char *name) { sprintf(name, "d%d.example", number); }

// MARK: libunbound

static void unbound_answered(void *unused, int error, struct ub_result *result)
{
    (void)unused;
    if (!error && result->havedata) answered++;
    ub_resolve_free(result);
}

static void by_unbound(const char *ports, int window)
{
    const char *options[][2] = {
        {"module-config:", "iterator"},        {"do-not-query-localhost:", "no"},
        {"num-queries-per-thread:", "2048"},   {"outgoing-range:", ports},
    };
    struct ub_ctx *context = ub_ctx_create();
    char name[64];
    for (int i = 0; i < 4; i++)
        if (ub_ctx_set_option(context, options[i][0], options[i][1])) exit(1);
    sprintf(name, "127.0.0.1@%d", port);
    if (ub_ctx_set_fwd(context, name) || ub_ctx_async(context, 1)) exit(1);
    double end = seconds(CLOCK_MONOTONIC) + give_up_seconds;
    while (answered < questions && seconds(CLOCK_MONOTONIC) < end) {
        for (; asked < questions && asked - answered < window; asked++) {
            name_of(asked, name);
            ub_resolve_async(context, name, 15, 1, NULL, unbound_answered, NULL);
        }
        struct pollfd source = {ub_fd(context), POLLIN, 0};
        poll(&source, 1, 100);
        ub_process(context);
    }
    ub_ctx_delete(context);
}

// MARK: c-ares

struct channel {
    ares_channel pointer;
    int open, used;
};

static void ares_answered(void *open, int status, int timeouts, unsigned char *message, int bytes)
{
    (void)timeouts, (void)message;
    --*(int *)open;
    if (status == ARES_SUCCESS && bytes > 12) answered++;
}

// The one in use; after so many questions another, whose port is new.
static struct channel *channel_for_next(struct channel *channels, int *count, struct channel *last)
{
    if (last && last->used < questions_per_port) return last;
    struct channel *next = channels;
    while (next < channels + *count && next->open) next++;
    if (next == channels + *count) {
        if (*count == ports_max) exit(1);
        struct ares_options options = {.flags = ARES_FLAG_EDNS, .tries = 1, .timeout = 20000};
        int mask = ARES_OPT_FLAGS | ARES_OPT_TRIES | ARES_OPT_TIMEOUTMS;
        struct ares_addr_port_node address = {.family = AF_INET, .udp_port = port};
        address.addr.addr4.s_addr = htonl(INADDR_LOOPBACK);
        if (ares_init_options(&next->pointer, &options, mask)) exit(1);
        if (ares_set_servers_ports(next->pointer, &address)) exit(1);
        ++*count;
    }
    next->used = 0;
    return next;
}

static void by_ares(const char *unused, int window)
{
    (void)unused;
    static struct channel channels[ports_max];
    struct channel *channel = NULL;
    int count = 0;
    char name[64];
    double end = seconds(CLOCK_MONOTONIC) + give_up_seconds;
    while (answered < questions && seconds(CLOCK_MONOTONIC) < end) {
        for (; asked < questions && asked - answered < window; asked++) {
            channel = channel_for_next(channels, &count, channel);
            channel->open++, channel->used++;
            name_of(asked, name);
            ares_query(channel->pointer, name, 1, 15, ares_answered, &channel->open);
        }
        struct pollfd sources[ports_max];
        for (int i = 0; i < count; i++) {
            ares_socket_t socket = ARES_SOCKET_BAD;
            ares_getsock(channels[i].pointer, &socket, 1);
            sources[i] = (struct pollfd){channels[i].open ? socket : -1, POLLIN, 0};
        }
        poll(sources, count, 100);
        for (int i = 0; i < count; i++)
            if (sources[i].revents)
                ares_process_fd(channels[i].pointer, sources[i].fd, ARES_SOCKET_BAD);
    }
    for (int i = 0; i < count; i++) ares_destroy(channels[i].pointer);
}

static void measure(const char *what, void way(const char *, int), const char *ports, int window)
{
    asked = answered = 0;
    double start = seconds(CLOCK_MONOTONIC);
    double before = seconds(CLOCK_PROCESS_CPUTIME_ID) - server_time;
    way(ports, window);
    double time = seconds(CLOCK_MONOTONIC) - start;
    double work = seconds(CLOCK_PROCESS_CPUTIME_ID) - server_time - before;
    printf("%-28s %5d answers  %6.2f s  processor %5.2f s\n", what, answered, time, work);
}

int main(void)
{
    struct sockaddr_in address = {.sin_family = AF_INET};
    socklen_t bytes = sizeof address;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    server = socket(AF_INET, SOCK_DGRAM, 0);
    if (bind(server, (struct sockaddr *)&address, bytes)) return 1;
    getsockname(server, (struct sockaddr *)&address, &bytes);
    port = ntohs(address.sin_port);
    pthread_t thread;
    pthread_create(&thread, NULL, serve, NULL);
    for (int round = 0; round < 5; round++) {
        measure("libunbound, 200 at once", by_unbound, "16", 200);
        measure("libunbound, 2048 ports", by_unbound, "2048", 1000);
        measure("c-ares, 100 at once", by_ares, "", 100);
        measure("c-ares, 1000 at once", by_ares, "", 1000);
    }
    return 0;
}
