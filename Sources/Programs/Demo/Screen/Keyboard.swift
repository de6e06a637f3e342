// Keyboard.swift - single key presses from the terminal, without Enter and without echo.
//
// Never     touches the terminal while the demo runs in the background, which would stop it.

import Glibc

struct Keyboard {
    /// The terminal's modes from before the first change.
    private var usual: termios?

    private static var isOurs: Bool { tcgetpgrp(STDIN_FILENO) == getpgrp() }

    /// What was typed since the last call. It never waits.
    mutating func read() -> [UInt8] {
        var modes = termios()
        guard Self.isOurs, tcgetattr(STDIN_FILENO, &modes) == 0 else { return [] }
        // At the first call, and after Ctrl-Z, when the shell has set its own modes.
        if modes.c_lflag & tcflag_t(ICANON) != 0 {
            self.usual = self.usual ?? modes
            modes.c_lflag &= ~tcflag_t(ICANON | ECHO)
            tcsetattr(STDIN_FILENO, TCSANOW, &modes)
        }
        var input = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
        guard poll(&input, 1, 0) == 1 else { return [] }
        var bytes = [UInt8](repeating: 0, count: 64)
        let count = Glibc.read(STDIN_FILENO, &bytes, bytes.count)
        return Array(bytes.prefix(max(0, count)))
    }

    func restore() {
        guard var usual, Self.isOurs else { return }
        // Keys that were not read must not reach the shell.
        tcsetattr(STDIN_FILENO, TCSAFLUSH, &usual)
    }
}
