// SESAnswer.swift - writes a result or an error: as XML for version 1, as JSON for version 2.
//
// Standard  XML 1.0 §2.2 (characters), §2.4 (escapes); the Smithy protocols awsQuery and restJson1.

package import Primitives

package struct SESAnswer: Equatable, Sendable {
    private static let namespace = "http://ses.amazonaws.com/doc/2010-12-01/"

    package let status: Int
    package let mediaType: String
    /// For the field `x-amzn-ErrorType`.
    package let errorCode: String?
    package let body: [UInt8]

    /// - Parameter result: an object. The items of its lists are named `member`.
    package init(_ result: JSON, of action: SESAction, requestID: String) {
        let document = JSON.object([
            JSON.Member(name: action.rawValue + "Result", value: result),
            JSON.Member(name: "ResponseMetadata", value: ["RequestId": .text(requestID)]),
        ])
        self.init(200, .v1, errorCode: nil, Self.xml(action.rawValue + "Response", document))
    }

    package init(v2 result: JSON) { self.init(200, .v2, errorCode: nil, result.bytes) }

    package init(_ error: SESError, in version: SESVersion, requestID: String) {
        let (status, code) = (error.status(in: version), error.code(in: version))
        let message = JSON.text(error.message)
        let document: JSON = [
            "Error": [
                "Type": status < 500 ? "Sender" : "Receiver", "Code": .text(code),
                "Message": message,
            ],
            "RequestId": .text(requestID),
        ]
        self.init(
            status, version, errorCode: code,
            version == .v1
                ? Self.xml("ErrorResponse", document) : (["message": message] as JSON).bytes)
    }

    private init(_ status: Int, _ version: SESVersion, errorCode: String?, _ body: [UInt8]) {
        (self.status, self.errorCode, self.body) = (status, errorCode, body)
        self.mediaType = version == .v1 ? "text/xml" : "application/json"
    }

    private static func xml(_ root: String, _ content: JSON) -> [UInt8] {
        var output = Array("<\(root) xmlns=\"\(Self.namespace)\">".utf8)
        Self.write(content, to: &output)
        output += "</\(root)>\n".utf8
        return output
    }

    private static func write(_ value: JSON, to output: inout [UInt8]) {
        func element(_ name: String, _ content: JSON) {
            output += "<\(name)>".utf8
            Self.write(content, to: &output)
            output += "</\(name)>".utf8
        }
        switch value {
        case .null: break
        case .flag, .integer, .real, .number: value.write(to: &output)
        case .text(let text): Self.escape(text, to: &output)
        case .list(let items): for item in items { element("member", item) }
        case .object(let members): for member in members { element(member.name, member.value) }
        }
    }

    private static func escape(_ text: String, to output: inout [UInt8]) {
        for scalar in text.unicodeScalars {
            switch scalar {
            case "&": output += "&amp;".utf8
            case "<": output += "&lt;".utf8
            case ">": output += "&gt;".utf8
            // XML has no form for most of these, and a parser would refuse the whole answer.
            case "\0"..<" ", "\u{FFFE}", "\u{FFFF}": output += "\u{FFFD}".utf8
            case _: output += scalar.utf8
            }
        }
    }
}
