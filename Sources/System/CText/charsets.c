// charsets.c - converts text to UTF-8 with the C library's tables.

#include "text.h"

#include <errno.h>
#include <iconv.h>
#include <string.h>

long posthouse_to_utf8(const char *charset, const void *bytes, size_t count, void *out,
                       size_t room) {
    iconv_t converter = iconv_open("UTF-8", charset);
    if (converter == (iconv_t)-1) return -1;
    char *from = (char *)bytes;
    char *to = out;
    while (count > 0 && iconv(converter, &from, &count, &to, &room) == (size_t)-1) {
        if (errno == E2BIG || room < 3) break;
        memcpy(to, "\xEF\xBF\xBD", 3);
        to += 3;
        room -= 3;
        // Some converters have consumed the faulty bytes already.
        if (count == 0) break;
        from += 1;
        count -= 1;
    }
    // A converter may hold a letter back, in case that an accent follows.
    iconv(converter, NULL, NULL, &to, &room);
    iconv_close(converter);
    return to - (char *)out;
}
