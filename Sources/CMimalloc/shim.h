// shim.h - mimalloc. A program that links it gets its malloc instead of the C library's.

#include <mimalloc.h>
