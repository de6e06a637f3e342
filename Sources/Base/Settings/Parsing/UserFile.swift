// UserFile.swift - the credentials file for AUTH: one `name:hash [stream=NAME]` per line.
//
// Takes     the whole text; blank lines and lines that start with `#` are kept.
// Gives     the hash of a name, and the text back with users set or removed.
//           Further fields may follow the hash, as in Dovecot's passwd-file. They stay a part of it
//           here, and `PasswordHash` judges them.
// Never     the file system (Console rewrites it), passwords (only their hashes).

import Primitives

/// What is wrong with one line of a credentials file.
package struct UserFileFault: Error, Hashable, Sendable {
    /// Counts from 1.
    package var line: Int
    package var what: String

    package init(line: Int, what: String) {
        self.line = line
        self.what = what
    }
}

/// A credentials file in memory.
package struct UserFile: Hashable, Sendable {
    /// Bytes of a user name, at most (RFC 4616 §2 allows 255 for `authcid`).
    package static let nameBytesLimit = 255
    package static let nameRule = "1 … 255 bytes, no space, colon or control character, no # first"
    /// Users in one file, at most.
    package static let userLimit = 100_000

    private enum Line: Hashable, Sendable {
        case other(String)
        case user(name: String, hash: String)
    }
    private var lines: [Line] = []
    private var places: [String: Int] = [:]
    private var streams: [String: Settings.Stream] = [:]

    /// An empty file.
    package init() {}

    /// Reads a file as an editor may have saved it.
    ///
    /// - Throws: like `init(_:)`, and for the first line that cannot be decoded.
    package init(saved bytes: [UInt8]) throws(UserFileFault) {
        let text: String
        do {
            text = try SavedText.read(bytes)
        } catch {
            throw UserFileFault(line: error.line, what: "\(error.what); save it as UTF-8")
        }
        try self.init(text)
    }

    /// Reads a text whose lines end with LF.
    ///
    /// - Throws: the first line that is neither blank, a comment nor `name:hash`, or that names a
    ///   user for the second time.
    package init(_ text: String) throws(UserFileFault) {
        // Names are trimmed like secrets, so that no two names of an existing file become equal.
        for (index, line) in SavedText.lines(of: text, edges: .secret).map(\.text).enumerated() {
            if line.isEmpty || line.first == "#" {
                self.lines.append(.other(line))
                continue
            }
            guard let colon = line.utf8.firstIndex(of: UInt8(ascii: ":")) else {
                throw UserFileFault(line: index + 1, what: "no colon between name and hash")
            }
            let name = String(Substring(line.utf8[..<colon]))
            let value = Substring(line.utf8[colon...].dropFirst())
            let (hash, stream) = try Self.hashAndStream(in: value, line: index + 1)
            guard Self.isValid(name: name) else {
                throw UserFileFault(line: index + 1, what: "not a valid user name")
            }
            // Only the further fields, such as a person's full name, may have blanks.
            let isFirstFieldValid = Self.isValid(hash: String(hash.prefix { $0 != ":" }))
            guard isFirstFieldValid || Self.isValid(hash: hash) else {
                throw UserFileFault(line: index + 1, what: "not a password hash")
            }
            guard self.places[name] == nil else {
                throw UserFileFault(line: index + 1, what: "user \(name) appears twice")
            }
            guard self.places.count < Self.userLimit else {
                throw UserFileFault(line: index + 1, what: "more than \(Self.userLimit) users")
            }
            self.places[name] = self.lines.count
            self.lines.append(.user(name: name, hash: hash))
            self.streams[name] = stream
        }
    }

    private static func hashAndStream(in text: Substring, line: Int) throws(UserFileFault)
        -> (String, Settings.Stream?)
    {
        guard let blank = text.utf8.lastIndex(where: { $0 == 0x20 || $0 == 0x09 }),
            case let word = text[blank...].dropFirst().lowercased(), word.hasPrefix("stream=")
        else { return (String(text), nil) }
        for stream in Settings.Stream.allCases where word == "stream=\(stream.rawValue)" {
            return (String(SavedText.trimmed(text[..<blank])), stream)
        }
        throw UserFileFault(line: line, what: "write stream=transactional or stream=bulk")
    }

    /// The stream of the user's messages that state none.
    package func stream(of name: String) -> Settings.Stream? { self.streams[name] }

    package mutating func set(_ name: String, stream: Settings.Stream?) {
        self.streams[name] = stream
    }

    /// Users in the file.
    package var count: Int { self.places.count }

    /// The names, in the order of the file.
    package var names: [String] {
        self.lines.compactMap { line in
            switch line {
            case .user(let name, _): name
            case .other: nil
            }
        }
    }

    /// The password hash of `name`; nil: no such user. Names are compared byte by byte.
    package func hash(of name: String) -> String? {
        guard let place = self.places[name] else { return nil }
        switch self.lines[place] {
        case .user(_, let hash): return hash
        case .other: return nil
        }
    }

    /// The users in the order of the file, each with the number of its line.
    package var users: [(name: String, hash: String, line: Int)] {
        self.lines.enumerated().compactMap { index, line in
            guard case .user(let name, let hash) = line else { return nil }
            return (name, hash, index + 1)
        }
    }

    /// Adds a user, or gives one another hash. Both must be valid (`isValid`).
    package mutating func set(_ name: String, hash: String) {
        precondition(Self.isValid(name: name) && Self.isValid(hash: hash), "checked by the caller")
        let line = Line.user(name: name, hash: hash)
        if let place = self.places[name] {
            self.lines[place] = line
        } else {
            self.places[name] = self.lines.count
            self.lines.append(line)
        }
    }

    /// Removes a user.
    ///
    /// - Returns: false if there was none of that name.
    package mutating func remove(_ name: String) -> Bool {
        guard let place = self.places.removeValue(forKey: name) else { return false }
        self.lines.remove(at: place)
        self.streams[name] = nil
        for index in place..<self.lines.count {
            switch self.lines[index] {
            case .user(let other, _): self.places[other] = index
            case .other: continue
            }
        }
        return true
    }

    /// The line of an existing user, with its LF.
    package func line(of name: String) -> String {
        let stream = self.streams[name].map { " stream=\($0.rawValue)" } ?? ""
        return "\(name):\(self.hash(of: name) ?? "")\(stream)\n"
    }

    /// The file's text, each line ended by LF.
    package var text: String {
        self.lines.map { line in
            switch line {
            case .other(let text): text + "\n"
            case .user(let name, _): self.line(of: name)
            }
        }.joined()
    }

    /// 1 … 255 bytes, no colon, space or control character, not `#` first.
    package static func isValid(name: String) -> Bool {
        (1...Self.nameBytesLimit).contains(name.utf8.count)
            && name.utf8.first != UInt8(ascii: "#")
            && name.utf8.allSatisfy { $0 > 0x20 && $0 != 0x7F && $0 != UInt8(ascii: ":") }
    }

    /// 1 … 512 printable ASCII characters without spaces.
    package static func isValid(hash: String) -> Bool {
        (1...512).contains(hash.utf8.count) && hash.utf8.allSatisfy { $0 > 0x20 && $0 < 0x7F }
    }
}
