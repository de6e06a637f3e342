// EximSigns.swift - finds out whether a connection's host can be given more than ten messages.
//
// Each new connection costs a handshake and several round trips. Most hosts take many messages on
// one connection, and the others say when they have had enough. Exim does not: it accepts the
// eleventh message, and leaves it for its next queue run (`smtp_accept_queue_per_connection`).
//
// Exim names itself in its greeting, and answers a message with "OK id=". Operators often change
// the greeting, but rarely both.

import SMTP

struct EximSigns {
    private var hasSign = false
    private var hasAccepted = false

    /// The host has accepted a message, and has shown no sign of Exim.
    var areAbsent: Bool { self.hasAccepted && !self.hasSign }

    mutating func hear(greeting: Reply) {
        self.hasSign = greeting.lines.contains { $0.contains("Exim") }
    }

    mutating func hear(_ ending: RecipientEnding) {
        switch ending {
        case .delivered(let reply), .relayed(let reply):
            self.hasAccepted = true
            if reply.lines.last?.hasPrefix("OK id=") == true { self.hasSign = true }
        case _: break
        }
    }
}
