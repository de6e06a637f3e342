// save-at-exit.c - a node ends with `_exit`, which would lose its counts. Only the counting program
// links this, with `--wrap=_exit`.

int __llvm_profile_write_file(void);
_Noreturn void __real__exit(int status);

_Noreturn void __wrap__exit(int status) {
    __llvm_profile_write_file();
    __real__exit(status);
}
