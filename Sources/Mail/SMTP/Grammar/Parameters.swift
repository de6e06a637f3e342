// Parameters.swift - the ESMTP parameters of MAIL and RCPT.
//
// Gives     nil, or the reply for the first parameter that is malformed or unknown.
// Tolerated repeated parameters, of which the last counts; any `AUTH=`; an ENVID or ORCPT with
//           wrong escapes, which are repaired; and one that cannot be passed on,
//           which is ignored. None of these is a reason to refuse a message.
// A new one 1 Parse it here. 2 MailCommand or RecipientCommand, and Envelope. 3 To keep it with
//           the message: a feature level, ValueCodec (the log), StaticPart (the queue's rows), and
//           Command.written(at:), which must strip it below that level.
//           4 To send it on: LeasedDelivery, ClientCapabilities and ClientCommands.
// Standard  RFC 5321 §4.1.2 (esmtp-param), §4.1.1.11; RFC 1870 §5; RFC 6152 §2; RFC 6531 §3.4;
//           RFC 3461 §4.1 to §4.4; RFC 4954 §5; RFC 6533 §3.
// See       ServerCapabilities, which advertises the extensions.

enum Parameters {
    enum Limit {
        /// Characters of ENVID (RFC 3461 §4.4).
        static let envidBytes = 100
        /// Characters of ORCPT (RFC 3461 §4.2).
        static let orcptBytes = 500
        /// Digits of SIZE (RFC 1870 §5).
        static let sizeDigits = 20
    }

    /// One `keyword[=value]`.
    struct Parameter {
        var keyword: Slice<UnsafeRawBufferPointer>
        /// Nil: there was no `=`.
        var value: Slice<UnsafeRawBufferPointer>?
    }

    /// Returns nil for a malformed parameter.
    private static func next(_ cursor: inout Cursor) -> Parameter? {
        guard cursor.skipSpaces() else { return nil }
        let start = cursor.at
        while let byte = cursor.peek, Syntax.isAlphanumeric(byte) || byte == UInt8(ascii: "-") {
            cursor.at += 1
        }
        let keyword = cursor.bytes[start..<cursor.at]
        guard let first = keyword.first, first != UInt8(ascii: "-") else { return nil }
        guard cursor.skip(UInt8(ascii: "=")) else {
            return Parameter(keyword: keyword, value: nil)
        }
        let value = cursor.word()
        guard value.allSatisfy({ $0 > 0x20 && $0 != 0x7F }) else { return nil }
        return Parameter(keyword: keyword, value: value)
    }

    static func read(_ cursor: inout Cursor, apply: (Parameter) -> Bool?) -> ServerReply? {
        while !cursor.isAtEnd {
            guard let parameter = Self.next(&cursor) else { return .parameterMalformed }
            guard let isGood = apply(parameter) else { return .parameterUnknown }
            if !isGood { return .parameterMalformed }
        }
        return nil
    }

    /// Returns whether the parameter is well-formed, or nil if it is unknown.
    static func apply(_ parameter: Parameter, to command: inout MailCommand) -> Bool? {
        let keyword = parameter.keyword
        if Syntax.equals(keyword, "SIZE") {
            guard let value = parameter.value, (1...Limit.sizeDigits).contains(value.count),
                value.allSatisfy(Syntax.isDigit)
            else { return false }
            // A value beyond 64 bits exceeds the size limit; it is not a syntax error.
            command.size = Cursor.number(value) ?? .max
            return true
        }
        if Syntax.equals(keyword, "BODY") {
            guard let value = parameter.value else { return false }
            command.eightBit = Syntax.equals(value, "8BITMIME")
            return command.eightBit || Syntax.equals(value, "7BIT")
        }
        if Syntax.equals(keyword, "SMTPUTF8") {
            command.utf8 = true
            return parameter.value == nil
        }
        if Syntax.equals(keyword, "RET") {
            guard let value = parameter.value else { return false }
            let isFull = Syntax.equals(value, "FULL")
            command.ret = isFull ? .full : .headers
            return isFull || Syntax.equals(value, "HDRS")
        }
        if Syntax.equals(keyword, "ENVID") {
            guard let value = parameter.value else { return false }
            let text = Xtext.repaired(value) ?? ""
            command.envid = (1...Limit.envidBytes).contains(text.utf8.count) ? text : nil
            return true
        }
        // RFC 4954 §5: no client is trusted with AUTH=, so every value is treated as `<>`.
        return Syntax.equals(keyword, "AUTH") ? parameter.value != nil : nil
    }

    static func apply(_ parameter: Parameter, to command: inout RecipientCommand) -> Bool? {
        if Syntax.equals(parameter.keyword, "NOTIFY") {
            guard let notify = parameter.value.flatMap(Self.notify) else { return false }
            command.notify = notify
            return true
        }
        guard Syntax.equals(parameter.keyword, "ORCPT") else { return nil }
        guard let value = parameter.value, let semicolon = value.firstIndex(of: UInt8(ascii: ";")),
            semicolon > value.startIndex
        else { return false }
        let text = Self.originalRecipient(value[(semicolon + 1)...], type: value[..<semicolon])
        command.orcpt = text.flatMap { $0.utf8.count <= Limit.orcptBytes ? $0 : nil }
        return true
    }

    /// Returns the value of ORCPT in a form that any host accepts, or nil if there is none.
    private static func originalRecipient(
        _ address: Slice<UnsafeRawBufferPointer>, type: Slice<UnsafeRawBufferPointer>
    ) -> String? {
        guard !address.isEmpty,
            type.allSatisfy({ Syntax.isAlphanumeric($0) || $0 == UInt8(ascii: "-") })
        else { return nil }
        // RFC 6533 §3 allows graphic characters and those above 127, which is all that can be here.
        let text =
            Syntax.equals(type, "UTF-8")
            ? String(validating: address, as: UTF8.self)?.replacing("=", with: "\\x{3D}")
            : Xtext.repaired(address)
        return text.map { String(decoding: type, as: UTF8.self) + ";" + $0 }
    }

    /// `NEVER`, or a list of the other three (RFC 3461 §4.1).
    private static func notify(_ value: Slice<UnsafeRawBufferPointer>) -> Notify? {
        if Syntax.equals(value, "NEVER") { return [.never, .explicit] }
        var result: Notify = .explicit
        for word in value.split(separator: UInt8(ascii: ",")) {
            if Syntax.equals(word, "SUCCESS") {
                result.insert(.success)
            } else if Syntax.equals(word, "FAILURE") {
                result.insert(.failure)
            } else if Syntax.equals(word, "DELAY") {
                result.insert(.delay)
            } else {
                return nil
            }
        }
        return result == .explicit ? nil : result
    }
}
