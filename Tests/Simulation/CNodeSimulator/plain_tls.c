// plain_tls.c - TLS without its cryptography, for most seeds of the simulator.
//
// Method    the linker prefers these functions to libssl's, so the product has no switch that turns
//           TLS off. Unless `tls_set_plain(true)` was called, each one calls libssl's.
// Wire      a handshake has three flights, as in TLS 1.3. Each is one byte: the number of the
//           sender's certificate. A record is a length and the plaintext; length 0 is close_notify.
//           Records arrive whole, because the simulated network never splits a flush.
// Why       handshakes and the parsing of keys would cost more than all the rest of a seed.

#define _GNU_SOURCE
#include "CNodeSimulator.h"

#include <dlfcn.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <stdint.h>
#include <string.h>

static bool plain;

void tls_set_plain(bool is_plain) { plain = is_plain; }

#define UNLESS_PLAIN(function, ...)                                  \
    static __typeof__(function) *real;                               \
    if (!real) real = (__typeof__(real))dlsym(RTLD_NEXT, #function); \
    if (!plain) return real(__VA_ARGS__)

// MARK: Certificates and keys, each parsed once.

enum { files_max = 128 };
static struct pem_file {
    char *path;
    X509 *certificate;
    EVP_PKEY *key;
} files[files_max];

static struct pem_file *parsed(const char *path, bool is_key) {
    for (struct pem_file *file = files; file < files + files_max; file++) {
        if (!file->path) {
            BIO *text = BIO_new_file(path, "r");
            if (!text) abort();
            file->path = strdup(path);
            if (is_key) file->key = PEM_read_bio_PrivateKey(text, NULL, NULL, NULL);
            else file->certificate = PEM_read_bio_X509(text, NULL, NULL, NULL);
            BIO_free(text);
        }
        if (strcmp(file->path, path) == 0) return file;
    }
    abort();
}

int SSL_CTX_use_certificate_chain_file(SSL_CTX *context, const char *path) {
    UNLESS_PLAIN(SSL_CTX_use_certificate_chain_file, context, path);
    return SSL_CTX_use_certificate(context, parsed(path, false)->certificate);
}

int SSL_CTX_use_PrivateKey_file(SSL_CTX *context, const char *path, int type) {
    UNLESS_PLAIN(SSL_CTX_use_PrivateKey_file, context, path, type);
    return SSL_CTX_use_PrivateKey(context, parsed(path, true)->key);
}

int SSL_CTX_load_verify_file(SSL_CTX *context, const char *path) {
    UNLESS_PLAIN(SSL_CTX_load_verify_file, context, path);
    return X509_STORE_add_cert(SSL_CTX_get_cert_store(context), parsed(path, false)->certificate);
}

// MARK: Connections.

enum { flights = 3 };
struct connection {
    int flight;
    uint8_t peer;
    /// Bytes of the current record that are not read yet.
    int unread;
    bool peer_closed;
};

static void forget(void *ssl, void *state, CRYPTO_EX_DATA *all, int index, long a, void *b) {
    free(state);
}

static struct connection *connection(const SSL *ssl) {
    static int index = -1;
    if (index < 0) index = SSL_get_ex_new_index(0, NULL, NULL, NULL, forget);
    struct connection *state = SSL_get_ex_data(ssl, index);
    if (state) return state;
    state = calloc(1, sizeof *state);
    if (!state || !SSL_set_ex_data((SSL *)ssl, index, state)) abort();
    return state;
}

int SSL_do_handshake(SSL *ssl) {
    UNLESS_PLAIN(SSL_do_handshake, ssl);
    struct connection *state = connection(ssl);
    for (; state->flight < flights; state->flight++) {
        if (state->flight % 2 == SSL_is_server(ssl)) {
            uint8_t own = 0;
            while (files[own].certificate != SSL_get_certificate(ssl)) own++;
            BIO_write(SSL_get_wbio(ssl), &own, 1);
        } else if (BIO_read(SSL_get_rbio(ssl), &state->peer, 1) != 1) {
            return -1;
        }
    }
    return 1;
}

int SSL_is_init_finished(const SSL *ssl) {
    UNLESS_PLAIN(SSL_is_init_finished, ssl);
    return connection(ssl)->flight == flights;
}

X509 *SSL_get0_peer_certificate(const SSL *ssl) {
    UNLESS_PLAIN(SSL_get0_peer_certificate, ssl);
    return SSL_is_init_finished(ssl) ? files[connection(ssl)->peer].certificate : NULL;
}

int SSL_write(SSL *ssl, const void *bytes, int count) {
    UNLESS_PLAIN(SSL_write, ssl, bytes, count);
    BIO_write(SSL_get_wbio(ssl), &count, sizeof count);
    return BIO_write(SSL_get_wbio(ssl), bytes, count);
}

int SSL_shutdown(SSL *ssl) {
    UNLESS_PLAIN(SSL_shutdown, ssl);
    return SSL_write(ssl, "", 0);
}

int SSL_read(SSL *ssl, void *bytes, int room) {
    UNLESS_PLAIN(SSL_read, ssl, bytes, room);
    struct connection *state = connection(ssl);
    if (state->unread == 0) {
        if (BIO_read(SSL_get_rbio(ssl), &state->unread, sizeof state->unread) <= 0) return -1;
        state->peer_closed = state->unread == 0;
        if (state->peer_closed) return 0;
    }
    int count = BIO_read(SSL_get_rbio(ssl), bytes, room < state->unread ? room : state->unread);
    if (count > 0) state->unread -= count;
    return count;
}

int SSL_get_error(const SSL *ssl, int result) {
    UNLESS_PLAIN(SSL_get_error, ssl, result);
    return connection(ssl)->peer_closed ? SSL_ERROR_ZERO_RETURN : SSL_ERROR_WANT_READ;
}

void ERR_clear_error(void) { UNLESS_PLAIN(ERR_clear_error); }
