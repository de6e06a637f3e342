// CommandParser.swift - parses one line, without its line end, into a command.
//
// Takes     at most `Limit.lineBytes` bytes; the caller has found the line's end.
// Gives     a command or an error reply. Command order is not checked here.
// Standard  RFC 5321 §4.1.1, §4.1.2, §4.5.3.1.4; RFC 2920 §3.1.
//
// Tolerated: any case, blanks at both ends, a blank after the colon of MAIL FROM: and RCPT TO:.

import Primitives

package enum CommandParser {
    package enum Limit {
        /// Bytes of a command line without its end: 512 (RFC 5321 §4.5.3.1.4) and what SIZE, BODY,
        /// DSN, AUTH= and SMTPUTF8 add (RFC 1870 §3, 3461 §4.1 to §4.4, 4954 §3, 6531 §3.1).
        package static let lineBytes = 2048
        /// Bytes of a line of an AUTH exchange (RFC 4954 §4), and of AUTH itself: clients put
        /// long OAuth tokens there.
        package static let authLineBytes = 12_288
        /// Bytes of the argument of HELO and EHLO.
        package static let helloBytes = 255
    }

    package static func parse(_ line: UnsafeRawBufferPointer) -> ServerCommand {
        Self.parse(line, isLenient: false)
    }

    /// - Parameter isLenient: addresses may have the forms of `Path.readLeniently`.
    static func parse(_ line: UnsafeRawBufferPointer, isLenient: Bool) -> ServerCommand {
        var end = line.count
        while end > 0, line[end - 1] == 0x20 || line[end - 1] == 0x09 { end -= 1 }
        var start = 0
        while start < end, line[start] == 0x20 || line[start] == 0x09 { start += 1 }
        let bytes = UnsafeRawBufferPointer(rebasing: line[start..<end])
        guard bytes.count >= 4 else { return .refused(.unrecognized) }
        var cursor = Cursor(bytes)
        let verb = cursor.word()
        switch Self.upper4(bytes) {
        case 0x4D41_494C where verb.count == 4: return Self.mail(&cursor, isLenient)
        case 0x5243_5054 where verb.count == 4: return Self.recipient(&cursor, isLenient)
        case 0x4441_5441 where verb.count == 4: return Self.alone(&cursor, .data)
        case 0x4244_4154 where verb.count == 4: return Self.chunk(&cursor)
        case 0x4548_4C4F where verb.count == 4: return Self.hello(&cursor, isExtended: true)
        case 0x4845_4C4F where verb.count == 4: return Self.hello(&cursor, isExtended: false)
        case 0x5155_4954 where verb.count == 4: return .quit
        case 0x5253_4554 where verb.count == 4: return Self.alone(&cursor, .reset)
        case 0x4E4F_4F50 where verb.count == 4: return .noop
        case 0x4845_4C50 where verb.count == 4: return .help
        case 0x4155_5448 where verb.count == 4: return Self.auth(&cursor)
        case 0x5652_4659 where verb.count == 4:
            return cursor.isAtEnd ? .refused(.argumentMissing) : .verify
        case 0x4558_504E where verb.count == 4: return .expand
        case _ where Syntax.equals(verb, "STARTTLS"): return Self.alone(&cursor, .startTLS)
        case _ where Syntax.equals(verb, "XCLIENT"): return .xclient(XClient(&cursor))
        case _
        where Syntax.equals(verb, "GET") || Syntax.equals(verb, "POST")
            || Syntax.equals(verb, "PUT") || Syntax.equals(verb, "HEAD")
            || Syntax.equals(verb, "CONNECT") || Syntax.equals(verb, "OPTIONS"):
            return .web
        // Otherwise every client of a balancer would get the rights of the balancer's address.
        case _ where Syntax.equals(verb, "PROXY"): return .web
        case _: return .refused(.unrecognized)
        }
    }

    /// The first four bytes in upper case, as one number.
    @inline(__always)
    private static func upper4(_ bytes: UnsafeRawBufferPointer) -> UInt32 {
        // Clearing bit 5 converts letters to upper case. It also maps `{` to `[`, which is harmless
        // because verbs contain only letters.
        UInt32(bigEndian: bytes.loadUnaligned(as: UInt32.self)) & 0xDFDF_DFDF
    }

    private static func alone(_ cursor: inout Cursor, _ command: ServerCommand) -> ServerCommand {
        cursor.isAtEnd ? command : .refused(.argumentUnwanted)
    }

    private static func hello(_ cursor: inout Cursor, isExtended: Bool) -> ServerCommand {
        cursor.skipSpaces()
        let name = cursor.word()
        guard !name.isEmpty else { return .refused(.argumentMissing) }
        guard name.count <= Limit.helloBytes, name.allSatisfy({ $0 > 0x20 && $0 != 0x7F }) else {
            return .refused(.parameterMalformed)
        }
        return .hello(name: String(decoding: name, as: UTF8.self), isExtended: isExtended)
    }

    /// Skips ` FROM:` or ` TO:` and a blank that should not be there.
    private static func skipKeyword(_ cursor: inout Cursor, _ keyword: StaticString) -> Bool {
        guard cursor.skipSpaces() else { return false }
        let start = cursor.at
        while let byte = cursor.peek, byte != UInt8(ascii: ":"), byte != UInt8(ascii: "<") {
            cursor.at += 1
        }
        guard Syntax.equals(cursor.bytes[start..<cursor.at], keyword),
            cursor.skip(UInt8(ascii: ":"))
        else { return false }
        cursor.skipSpaces()
        return true
    }

    private static func mail(_ cursor: inout Cursor, _ isLenient: Bool) -> ServerCommand {
        guard Self.skipKeyword(&cursor, "FROM") else { return .refused(.mailSyntax) }
        let path: Path
        switch isLenient ? Path.readLeniently(&cursor, .reverse) : Path.read(&cursor, .reverse) {
        case .success(let read): path = read
        case .failure(.malformed): return .refused(.badSender)
        case .failure(.tooLong): return .refused(.pathTooLong)
        }
        var command = MailCommand(sender: path)
        if let fault = Parameters.read(&cursor, apply: { Parameters.apply($0, to: &command) }) {
            return .refused(fault)
        }
        return .mail(command)
    }

    private static func recipient(_ cursor: inout Cursor, _ isLenient: Bool) -> ServerCommand {
        guard Self.skipKeyword(&cursor, "TO") else { return .refused(.recipientSyntax) }
        let path: Path
        switch isLenient ? Path.readLeniently(&cursor, .forward) : Path.read(&cursor, .forward) {
        case .success(let read): path = read
        case .failure(.malformed): return .refused(.badRecipient)
        case .failure(.tooLong): return .refused(.pathTooLong)
        }
        var command = RecipientCommand(path: path)
        if let fault = Parameters.read(&cursor, apply: { Parameters.apply($0, to: &command) }) {
            return .refused(fault)
        }
        return .recipient(command)
    }

    private static func chunk(_ cursor: inout Cursor) -> ServerCommand {
        guard cursor.skipSpaces(), let bytes = Cursor.number(cursor.word()) else {
            return .lostChunk
        }
        if cursor.isAtEnd { return .chunk(bytes: bytes, isLast: false) }
        cursor.skipSpaces()
        guard Syntax.equals(cursor.word(), "LAST"), cursor.isAtEnd else { return .lostChunk }
        return .chunk(bytes: bytes, isLast: true)
    }

    private static func auth(_ cursor: inout Cursor) -> ServerCommand {
        cursor.skipSpaces()
        let name = cursor.word()
        guard !name.isEmpty else { return .refused(.argumentMissing) }
        cursor.skipSpaces()
        let initial = cursor.word()
        guard cursor.isAtEnd else { return .refused(.argumentUnwanted) }
        let response = initial.isEmpty ? nil : Array(initial)
        if Syntax.equals(name, "PLAIN") { return .auth(.plain, initial: response) }
        if Syntax.equals(name, "LOGIN") { return .auth(.login, initial: response) }
        return .auth(.other(String(decoding: name, as: UTF8.self).uppercased()), initial: response)
    }
}
