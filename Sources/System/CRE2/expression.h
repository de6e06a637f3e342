// expression.h - the part of RE2 that Posthouse uses, for a language that calls C.

#ifndef POSTHOUSE_CRE2_EXPRESSION_H
#define POSTHOUSE_CRE2_EXPRESSION_H

#ifdef __cplusplus
extern "C" {
#endif

typedef struct posthouse_expression posthouse_expression;

/* Ignores case. The result must be freed, also if it has a fault. */
posthouse_expression *_Nonnull posthouse_expression_new(const char *_Nonnull text, long bytes_max);

void posthouse_expression_free(posthouse_expression *_Nonnull expression);

/* Null if the expression is valid. */
const char *_Nullable posthouse_expression_fault(const posthouse_expression *_Nonnull expression);

long posthouse_expression_groups(const posthouse_expression *_Nonnull expression);

/* Searches the text. `bounds` gets the start and the end of each of the first `spans` groups, of
   which the first is the whole match. Any thread may call this. */
int posthouse_expression_find(
    const posthouse_expression *_Nonnull expression, const char *_Nonnull text, long length,
    long *_Nullable bounds, long spans);

#ifdef __cplusplus
}
#endif

#endif
