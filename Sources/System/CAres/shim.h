// shim.h - c-ares with one server per channel, and the C library's reader of DNS messages.
//
// The library keeps its file name from version to version, so the program may run with a newer one
// than it was built with. Nothing here depends on the version of the header.

#ifndef POSTHOUSE_CARES_SHIM_H
#define POSTHOUSE_CARES_SHIM_H

// The successors of ares_send, ares_getsock and ares_create_query do not exist in 1.18.
#define CARES_NO_DEPRECATED

#include <ares.h>
#include <arpa/inet.h>
#include <arpa/nameser.h>
#include <string.h>

// Functions and callbacks give an int. The library's names are macros, or since 1.21 an enum.
static const int posthouse_ares_success = ARES_SUCCESS;
static const int posthouse_ares_timed_out = ARES_ETIMEOUT;
static const int posthouse_ares_destroyed = ARES_EDESTRUCTION;
static const int posthouse_ares_no_memory = ARES_ENOMEM;

// A channel that asks one server once, caches nothing, and gives each answer as it is. The options
// are set so that the system's files change nothing.
//
// address: 4 or 16 bytes, in network order. interface: of a link-local address, else "".
// udp_bytes: the largest answer over UDP. With 0, the channel uses only TCP.
static inline int posthouse_ares_open(
    ares_channel *channel, int family, const void *address, int port, const char *interface,
    int timeout_ms, int udp_bytes)
{
    char lookups[] = "b";
    // Since 1.31 c-ares caches answers unless ARES_OPT_QUERY_CACHE is given with a lifetime of 0.
    // Older headers lack the bit and the member, so zeros follow the members that they know.
    const int query_cache = 1 << 21;
    struct {
        struct ares_options known;
        char newer[256];
    } options;
    memset(&options, 0, sizeof options);
    options.known.flags = ARES_FLAG_NOCHECKRESP | ARES_FLAG_EDNS;
    if (udp_bytes == 0) options.known.flags |= ARES_FLAG_USEVC;
    options.known.timeout = timeout_ms;
    options.known.tries = 1;
    options.known.ndots = 1;
    options.known.lookups = lookups;
    options.known.ednspsz = udp_bytes;
    int result = ares_init_options(
        channel, &options.known,
        ARES_OPT_FLAGS | ARES_OPT_TIMEOUTMS | ARES_OPT_TRIES | ARES_OPT_NDOTS | ARES_OPT_SERVERS
            | ARES_OPT_DOMAINS | ARES_OPT_LOOKUPS | ARES_OPT_SORTLIST | ARES_OPT_NOROTATE
            | ARES_OPT_EDNSPSZ | query_cache);
    if (result != ARES_SUCCESS) return result;
    struct ares_addr_port_node server;
    memset(&server, 0, sizeof server);
    server.family = family;
    memcpy(&server.addr, address, family == AF_INET ? 4 : 16);
    server.udp_port = port;
    server.tcp_port = port;
    result = ares_set_servers_ports(*channel, &server);
    if (result != ARES_SUCCESS) {
        ares_destroy(*channel);
        return result;
    }
    if (interface[0]) ares_set_local_dev(*channel, interface);
    return ARES_SUCCESS;
}

// Reads and writes one socket. Since 1.32 ares_process_fd also ends each query that has waited five
// times as long as the average one, 250 ms at least, whatever time-out was set. That would lose
// the answers that a server does not have in its cache. ares_process_fds of 1.34 can leave
// time-outs alone.
//
// process_fds: that function, or NULL if the library lacks it.
static inline void posthouse_ares_transfer(
    ares_channel channel, void *process_fds, int socket, int readable, int writable)
{
    if (!process_fds) {
        ares_process_fd(
            channel, readable ? socket : ARES_SOCKET_BAD, writable ? socket : ARES_SOCKET_BAD);
        return;
    }
    // ares_fd_events_t, ARES_FD_EVENT_READ, ARES_FD_EVENT_WRITE and ARES_PROCESS_FLAG_SKIP_NON_FD.
    struct {
        int socket;
        unsigned int events;
    } ready = {socket, (readable ? 1u : 0u) | (writable ? 2u : 0u)};
    const unsigned int sockets_only = 1;
    typedef int (*function)(ares_channel, const void *, size_t, unsigned int);
    ((function)process_fds)(channel, &ready, 1, sockets_only);
}

struct posthouse_record {
    int type;
    unsigned int ttl;
    const unsigned char *data;
    int bytes;
};

// The next record of a section; the index must go up from 0. False: there is none, or it is broken.
static inline int posthouse_record_at(
    ns_msg *message, ns_sect section, int index, struct posthouse_record *record)
{
    ns_rr row;
    if (index >= ns_msg_count(*message, section)) return 0;
    if (ns_parserr(message, section, index, &row) != 0) return 0;
    record->type = ns_rr_type(row);
    record->ttl = ns_rr_ttl(row);
    record->data = ns_rr_rdata(row);
    record->bytes = ns_rr_rdlen(row);
    return 1;
}

#endif
