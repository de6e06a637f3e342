// AdminClient+Release.swift - tells the user when a command meets a node of another release.
//
// A node that lacks an endpoint answers with 404. Taken at its word, that would mean that a message
// or an account does not exist. So a failure names both releases if they differ, and an endpoint
// that the other release lacks has an exit code of its own. The answers of a node before
// `Version.previous` may lack members that commands rely on, so commands refuse such a node.
//
// Takes     the field `Posthouse-Version`. A proxy may remove it, and nodes before 0.5.0 do not
//           send it, so the release is then read from the node's OpenAPI description.

import API
import CommandIO
import Networking
import Primitives

extension AdminClient {
    private static let descriptionBytesMax = 16 << 20

    func addingRelease(to given: CommandFailure, _ answer: HTTPClient.Response) -> CommandFailure {
        guard let release = self.release(in: answer), release != Version.text else { return given }
        if let refusal = Self.refusal(of: release) { return refusal }
        var failure = given
        failure.message += "; " + Self.sentence(about: release)
        let code = Self.json(in: answer)["error"]?.asText
        if code == ErrorCode.noSuchPath.name || code == ErrorCode.wrongMethod.name {
            failure.status = .noNodeReachable
            failure.message += ": use the same release for both"
        }
        return failure
    }

    /// Refuses the successful answer of a node that is too old.
    ///
    /// - Parameter hasHadEffect: the request has changed something, or its answer has been passed
    ///   on. The user then needs the result, such as a new key, and gets only a warning.
    func checkRelease(in answer: HTTPClient.Response, hasHadEffect: Bool) throws(CommandFailure) {
        guard let refusal = self.release(in: answer).flatMap(Self.refusal) else { return }
        guard hasHadEffect else { throw refusal }
        Terminal.current.tell("warning: \(refusal.message)")
    }

    /// A node that is too old may ignore the field that names an account, and act on all mail.
    func checkThatAccountApplies() throws(CommandFailure) {
        guard self.account != nil else { return }
        let release = try self.liveness().release ?? self.describedRelease()
        if let refusal = release.flatMap(Self.refusal) { throw refusal }
    }

    /// Whether the node answers, and runs a release before the given one.
    package func runsRelease(before release: String) -> Bool {
        // A node that does not answer has no mail that an upgrade could stop.
        guard let answer = try? self.liveness() else { return false }
        return Self.numbers(in: answer.release ?? "0.0")
            .lexicographicallyPrecedes(Self.numbers(in: release))
    }

    private func liveness() throws(CommandFailure) -> HTTPClient.Response {
        try self.send(HTTPClient.Request("GET", "/livez", bytesMax: 4096))
    }

    private static func numbers(in release: String) -> [Int] {
        release.split { $0 == "." || $0 == " " }.compactMap { Int($0) }
    }

    private static func refusal(of release: String) -> CommandFailure? {
        let oldest = Self.numbers(in: Version.previous)
        guard Self.numbers(in: release).lexicographicallyPrecedes(oldest) else { return nil }
        return CommandFailure(
            .noNodeReachable,
            "\(Self.sentence(about: release)), which needs a node of \(Version.previous) or "
                + "later; upgrade the node, or use the node's own program")
    }

    private static func sentence(about release: String) -> String {
        "the node runs release \(Human.safe(release)), and this command is release \(Version.text)"
    }

    /// Returns nil if the answer does not seem to come from a node.
    private func release(in answer: HTTPClient.Response) -> String? {
        if let release = answer.release { return release }
        let json = Self.json(in: answer)
        return json["schema"] == nil && json["error"] == nil ? nil : self.describedRelease()
    }

    /// Returns the release in the node's OpenAPI description, or nil if the node states none.
    private func describedRelease() -> String? {
        let request = HTTPClient.Request(
            "GET", API.openAPI.declaration.path, bytesMax: Self.descriptionBytesMax)
        // The release only explains another request, whose own failure is reported.
        guard let answer = try? self.send(request) else { return nil }
        let json = Self.json(in: answer)
        let lacksDescription = answer.release == nil && answer.status == 404 && json["error"] != nil
        return lacksDescription ? "0.2.0 or earlier" : json["info"]?["version"]?.asText
    }

    static func json(in answer: HTTPClient.Response) -> JSON {
        // Another kind of server may not send JSON.
        (try? JSON.parse(answer.body)) ?? .null
    }
}
