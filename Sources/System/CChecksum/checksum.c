// checksum.c - the CRC32C instruction of x86-64, which Swift cannot name.

#include "checksum.h"

#if defined(__x86_64__)

#include <cpuid.h>
#include <nmmintrin.h>
#include <string.h>
#include <wmmintrin.h>

bool posthouse_has_crc32c(void) {
    unsigned a, b, c, d;
    return __get_cpuid(1, &a, &b, &c, &d) && (c & bit_SSE4_2) && (c & bit_PCLMUL);
}

// The instruction takes three cycles and can start in each, so three lanes run side by side.
enum { lane_bytes = 256 };
// x^(8n - 33) modulo the polynomial, for n bytes of one lane and of two.
static const uint32_t past_one_lane = 0xB9E02B86, past_two_lanes = 0xDD7E3B0C;

static inline uint64_t word_at(const unsigned char *bytes) {
    uint64_t word;
    memcpy(&word, bytes, sizeof word);
    return word;
}

// The state after as many zero bytes as `factor` stands for.
__attribute__((target("sse4.2,pclmul")))
static inline uint64_t advanced(uint64_t state, uint32_t factor) {
    __m128i product = _mm_clmulepi64_si128(_mm_cvtsi64_si128(state), _mm_cvtsi64_si128(factor), 0);
    return _mm_crc32_u64(0, _mm_cvtsi128_si64(product));
}

__attribute__((target("sse4.2,pclmul")))
uint32_t posthouse_crc32c(uint32_t crc, const void *bytes, size_t count) {
    const unsigned char *next = bytes;
    uint64_t state = crc;
    for (; count >= 3 * lane_bytes; next += 3 * lane_bytes, count -= 3 * lane_bytes) {
        uint64_t second = 0, third = 0;
        for (size_t at = 0; at < lane_bytes; at += 8) {
            state = _mm_crc32_u64(state, word_at(next + at));
            second = _mm_crc32_u64(second, word_at(next + lane_bytes + at));
            third = _mm_crc32_u64(third, word_at(next + 2 * lane_bytes + at));
        }
        state = advanced(state, past_two_lanes) ^ advanced(second, past_one_lane) ^ third;
    }
    for (; count >= 8; next += 8, count -= 8) state = _mm_crc32_u64(state, word_at(next));
    for (; count > 0; count--) state = _mm_crc32_u8((uint32_t)state, *next++);
    return (uint32_t)state;
}

#else

bool posthouse_has_crc32c(void) { return false; }

uint32_t posthouse_crc32c(uint32_t crc, const void *bytes, size_t count) { __builtin_trap(); }

#endif
