// AdminClient+Release.swift - tells the user when a command meets a node of another release.
//
// A node of release 0.3.0 answers `message show` with 404, because it lacks the endpoint. Taken at
// its word, that would mean that the message does not exist. So a failure names both releases if
// they differ, and an endpoint that the other release lacks has an exit code of its own.
//
// Takes     the field `Posthouse-Version`. Nodes before 0.5.0 do not send it, so their release is
//           read from their OpenAPI description, and only if the answer may be due to it.

import API
import CommandIO
import Networking
import Primitives

extension AdminClient {
    private static let descriptionBytesMax = 16 << 20
    /// Stands for the releases that have no OpenAPI description.
    private static let oldestReleases = "0.2.0 or earlier"

    func addingRelease(to given: CommandFailure, _ answer: HTTPClient.Response) -> CommandFailure {
        var failure = given
        let code = Self.errorCode(in: answer)
        failure.isUnknownEndpoint = [ErrorCode.noSuchPath.name, ErrorCode.wrongMethod.name]
            .contains(code ?? "")
        let mayBeNew =
            failure.isUnknownEndpoint || code == ErrorCode.invalid.name
            || code == ErrorCode.badSettings.name
        guard let release = answer.release ?? (mayBeNew ? self.describedRelease() : nil),
            release != Version.text
        else { return failure }
        failure.message += "; " + Self.sentence(about: release)
        if failure.isUnknownEndpoint {
            failure.status = .noNodeReachable
            failure.message += ": use the same release for both"
        }
        return failure
    }

    /// Whether the node answers, and runs another release than this command, as during an upgrade.
    package var runsOtherRelease: Bool {
        // A node that does not answer has no mail that an upgrade could stop.
        let answer = try? self.send(HTTPClient.Request("GET", "/livez", bytesMax: 4096))
        return answer.map { $0.release != Version.text } ?? false
    }

    /// Whether the node answers, and runs a release before 0.`minor`.
    package func runsRelease(before minor: Int) -> Bool {
        // A node that does not answer has no mail that an upgrade could stop.
        guard let answer = try? self.send(HTTPClient.Request("GET", "/livez", bytesMax: 4096))
        else { return false }
        let numbers = (answer.release ?? "0.0").split(separator: ".").compactMap { Int($0) }
        return numbers.lexicographicallyPrecedes([0, minor])
    }

    /// Before 0.4.0, a node ignores the field that names an account, and would act on all mail.
    func checkThatAccountApplies() throws(CommandFailure) {
        guard self.account != nil,
            try self.send(HTTPClient.Request("GET", "/livez", bytesMax: 4096)).release == nil,
            let release = self.describedRelease(),
            release == Self.oldestReleases || release.hasPrefix("0.3.")
        else { return }
        throw CommandFailure(
            .noNodeReachable,
            "the node would ignore $POSTHOUSE_ACCOUNT; \(Self.sentence(about: release))")
    }

    private static func sentence(about release: String) -> String {
        "the node runs release \(Human.safe(release)), and this command is release \(Version.text)"
    }

    /// Returns the release in the node's OpenAPI description, or nil if the node states none.
    private func describedRelease() -> String? {
        let request = HTTPClient.Request(
            "GET", API.openAPI.declaration.path, bytesMax: Self.descriptionBytesMax)
        // The release only explains another request, whose own failure is reported.
        guard let answer = try? self.send(request) else { return nil }
        if answer.status == 404, Self.errorCode(in: answer) != nil { return Self.oldestReleases }
        return Self.json(in: answer)["info"]?["version"]?.asText
    }

    /// Returns the error code, or nil if the answer is not a node's error document.
    private static func errorCode(in answer: HTTPClient.Response) -> String? {
        Self.json(in: answer)["error"]?.asText
    }

    static func json(in answer: HTTPClient.Response) -> JSON {
        // Another kind of server may not send JSON.
        (try? JSON.parse(answer.body)) ?? .null
    }
}
