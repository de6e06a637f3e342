// CertificateCommand.swift - posthouse certificate: shows the ports' certificates, and renews one.

import API
package import ArgumentParser
import CommandIO
import Glibc

package struct CertificateCommand: ParsableCommand, CommandWithExamples {
    package static let configuration = CommandConfiguration(
        commandName: "certificate", abstract: "List and renew TLS certificates.",
        subcommands: [ListCertificatesCommand.self, RenewCertificateCommand.self])
    package static let examples = [
        CommandExample("Show each port's certificate and its renewal date.", "certificate list"),
        CommandExample("Try again after you have opened port 80.", "certificate renew"),
    ]

    package init() {}
}

struct ListCertificatesCommand: APICommand {
    static let configuration = CommandConfiguration(
        commandName: "list", abstract: "List the certificates and their renewal status.")

    @OptionGroup var server: AdminOptions

    func perform(_ api: APISession) throws(CommandFailure) {
        try api.callAndShow(API.listCertificates) { $0.text }
    }
}

struct RenewCertificateCommand: APICommand {
    private static let secondsMax = 400

    static let configuration = CommandConfiguration(
        commandName: "renew",
        abstract: "Obtain the ACME certificate now if it is missing or due for renewal.",
        discussion: """
            The cluster renews the certificate automatically. This command waits for the result, \
            so use it to check the first order, or to retry immediately after you have fixed the \
            cause of a failure.
            """)

    @OptionGroup var server: AdminOptions
    @Flag(help: "Replace the certificate even if it is not due, for example if its key was stolen.")
    var force = false

    func perform(_ api: APISession) throws(CommandFailure) {
        var request = CertificateRenewalRequest()
        request.isForced = self.force
        var answer = try api.client.call(API.renewCertificate, body: request)
        if answer.value.isOrdering { api.terminal.tell("waiting for the CA") }
        for _ in 0..<Self.secondsMax where answer.value.isOrdering {
            sleep(1)
            answer = try api.client.call(API.listCertificates)
        }
        api.show(answer) { $0.text }
        guard answer.value.acme?.state != "valid" else { return }
        throw CommandFailure(.tryAgain, "no certificate was obtained; the cluster keeps trying")
    }
}

extension CertificatesDocument {
    fileprivate var isOrdering: Bool { self.acme?.state == "ordering" }

    fileprivate var text: String {
        let table = Human.table(
            ["NAMES", "SOURCE", "EXPIRES", "SHA-256"],
            rows: self.certificates.map {
                [
                    $0.names.joined(separator: " "), $0.file ?? $0.source,
                    String($0.expires.prefix(10)), $0.fingerprint,
                ]
            })
        return (self.certificates.isEmpty ? "No port has a certificate.\n" : table)
            + (self.acme.map { "\n" + Human.lines($0.lines) } ?? "")
    }
}

extension CertificatesDocument.Renewal {
    fileprivate var lines: [String] {
        let subject = "The certificate for \(self.names.joined(separator: ", "))"
        let next = self.nextAttempt ?? ""
        return switch self.state {
        case "valid": ["\(subject) will be renewed at \(next)."]
        case "not_agreed": ["\(subject) is not requested until acme.agree is true."]
        case "failing":
            [
                "\(subject) could not be obtained: \(self.error ?? "the attempt was interrupted")",
                "The next attempt is at \(next).",
            ]
        case _: ["\(subject) is being ordered from \(self.directory)."]
        }
    }
}
