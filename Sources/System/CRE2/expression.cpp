// expression.cpp - calls RE2, by the names that its versions with and without Abseil share.

#include "expression.h"

#include <re2/re2.h>

#include <vector>

struct posthouse_expression {
    RE2 compiled;
};

posthouse_expression *posthouse_expression_new(const char *text, long bytes_max) {
    RE2::Options options;
    options.set_case_sensitive(false);
    options.set_log_errors(false);
    options.set_max_mem(bytes_max);
    return new posthouse_expression{{re2::StringPiece(text), options}};
}

void posthouse_expression_free(posthouse_expression *expression) { delete expression; }

const char *posthouse_expression_fault(const posthouse_expression *expression) {
    return expression->compiled.ok() ? nullptr : expression->compiled.error().c_str();
}

long posthouse_expression_groups(const posthouse_expression *expression) {
    return expression->compiled.NumberOfCapturingGroups();
}

int posthouse_expression_find(
    const posthouse_expression *expression, const char *text, long length, long *bounds,
    long spans) {
    std::vector<re2::StringPiece> found(spans);
    const re2::StringPiece subject(text, length);
    if (!expression->compiled.Match(subject, 0, length, RE2::UNANCHORED, found.data(), spans)) {
        return 0;
    }
    for (long index = 0; index < spans; index++) {
        const long start = found[index].data() ? found[index].data() - text : 0;
        bounds[2 * index] = start;
        bounds[2 * index + 1] = start + found[index].size();
    }
    return 1;
}
