#ifndef POSTHOUSE_CHECKSUM_H
#define POSTHOUSE_CHECKSUM_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/// Whether this processor has an instruction for CRC32C.
bool posthouse_has_crc32c(void);

/// Continues `crc` over the bytes. Call it only if `posthouse_has_crc32c`.
uint32_t posthouse_crc32c(uint32_t crc, const void *bytes, size_t count);

#endif
