// MessageLog.swift - the log lines that are written for every message.
//
// Why       `Logger.Metadata` costs a dictionary for each line, a tenth of a message's CPU. A
//           handler that can take the fields as JSON gets them so; any other gets metadata.

package import Logging
import Primitives

/// The fields of one line. Those without a value are left out.
package struct LogFields {
    /// What was written before, then each field as `,"name":value`.
    package var json: [UInt8] = []
    /// Not nil: the fields go here instead.
    fileprivate var metadata: Logger.Metadata?

    package init() {}

    package mutating func add(_ name: StaticString, _ text: String?) {
        guard let text, self.begin(name, or: .string(text)) else { return }
        JSONText.append(text, to: &self.json)
    }

    package mutating func add(_ name: StaticString, number: Int) {
        guard self.begin(name, or: .stringConvertible(number)) else { return }
        self.json.append(contentsOf: String(number).utf8)
    }

    /// - Parameter seconds: finite.
    package mutating func add(_ name: StaticString, seconds: Double) {
        guard self.begin(name, or: .stringConvertible(seconds)) else { return }
        self.json.append(contentsOf: seconds.description.utf8)
    }

    package mutating func add(flag name: StaticString) {
        if self.begin(name, or: "true") { self.json.append(contentsOf: "true".utf8) }
    }

    /// - Returns: whether the value is still to be written as JSON.
    private mutating func begin(
        _ name: StaticString, or value: @autoclosure () -> Logger.MetadataValue
    ) -> Bool {
        guard self.metadata == nil else {
            self.metadata?[name.description] = value()
            return false
        }
        self.json.append(UInt8(ascii: ","))
        self.json.append(UInt8(ascii: "\""))
        name.withUTF8Buffer { self.json.append(contentsOf: $0) }
        self.json.append(UInt8(ascii: "\""))
        self.json.append(UInt8(ascii: ":"))
        return true
    }
}

package protocol FieldLogHandler: LogHandler {
    /// Writes a line at level `info`. `fill` must not log.
    func info(_ message: String, _ fill: (inout LogFields) -> Void)
}

package final class MessageLog: Sendable {
    private let logger: Logger
    /// The handler is nil if it takes no fields, or if its level is above `info`.
    private let handler: (any FieldLogHandler)?  // existential: one call for each line

    package init(_ logger: Logger) {
        self.logger = logger
        self.handler = logger.logLevel <= .info ? logger.handler as? any FieldLogHandler : nil
    }

    /// `fill` runs before this returns, or never.
    package func info(_ message: String, _ fill: (inout LogFields) -> Void) {
        if let handler { return handler.info(message, fill) }
        guard self.logger.logLevel <= .info else { return }
        var fields = LogFields()
        fields.metadata = [:]
        fill(&fields)
        self.logger.info("\(message)", metadata: fields.metadata)
    }
}
