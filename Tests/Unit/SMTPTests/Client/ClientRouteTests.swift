import NIOCore
import SMTP
import Testing

@Suite("Client session: what the host of a route refuses")
struct ClientRouteTests {
    /// What becomes of a recipient to whom the host says `text`.
    private static func ending(
        of text: String, _ change: (inout ClientOptions) -> Void
    ) -> RecipientEnding? {
        var trace = ClientTrace.open("SIZE", change)
        _ = trace.begin(ClientTrace.mail("x@y.example"))
        _ = trace.say("250 ok")
        _ = trace.say(text)
        guard case .finished(let result) = trace.say("250 reset").action else {
            Issue.record("not finished")
            return nil
        }
        return result[0]
    }

    @Test func `a host that relays for us and denies access to one recipient means that one`() {
        let text = "554 5.7.1 <x@y.example>: Recipient address rejected: Access denied"
        for relaysForUs in [true, false] {
            let ending = Self.ending(of: text) {
                ($0.isRouted, $0.relaysForUs) = (true, relaysForUs)
            }
            if case .failed? = ending {
                #expect(relaysForUs)
            } else {
                #expect(!relaysForUs)
            }
        }
    }

    @Test(arguments: [
        ("554 5.7.1 Access denied", true), ("550 5.7.1 Relaying denied", true),
        ("530 5.7.0 Authentication required", false),
    ])
    func `a host that takes our other mail refuses only the null sender`(
        text: String, fails: Bool
    ) {
        var trace = ClientTrace.open("SIZE") { ($0.isRouted, $0.relaysForUs) = (true, true) }
        var mail = ClientTrace.mail("x@y.example")
        mail.sender = ""
        _ = trace.begin(mail)
        var action = trace.say(text).action
        if case .proceed = action { action = trace.say("250 reset").action }
        guard case .finished(let result) = action else {
            Issue.record("not finished")
            return
        }
        if case .failed = result[0] { #expect(fails) } else { #expect(!fails) }
    }

    @Test(arguments: [
        ("530 5.7.0 authentication required", true), ("550 5.7.1 relaying denied", true),
        ("550 5.1.1 unknown", false),
        ("554 5.7.1 <x@y.example>: Relay access denied", true),
        ("550 5.2.1 <bob@relay.example>: Recipient address rejected: mailbox disabled", false),
        ("550 5.1.8 <app@mailrelay.corp>: Sender address rejected: Domain not found", false),
        ("550 5.7.1 <unknown@x.example>... Relaying denied", true),
        ("550 5.1.2 Relay not allowed.", true), ("554 Relay rejected for policy reasons", true),
        ("550 Unauthenticated senders not allowed", true),
        (
            "550 5.1.1 <x@y>: Recipient address rejected: User unknown in relay recipient table",
            false
        ),
        ("554 5.7.1 <x@y.example>: Recipient address rejected: Access denied", true),
        ("550 5.4.1 Recipient address rejected: Access denied. AS(201806281)", false),
        ("503 5.5.4 Error: send AUTH command first", true),
        ("553 sorry, that domain isn't in my list of allowed rcpthosts (#5.7.1)", true),
        ("553 5.7.1 <a@b.example>: Sender address rejected: not logged in", true),
        ("550 Please turn on SMTP Authentication in your mail client.", true),
        (
            "550 5.7.26 Unauthenticated email is not accepted due to the domain's DMARC policy",
            false
        ),
    ])
    func `a route's host does not let us in: the mail waits for better settings`(
        text: String, isOurMistake: Bool
    ) {
        for isRouted in [true, false] {
            let ending = Self.ending(of: text) { $0.isRouted = isRouted }
            if case .elsewhere? = ending {
                #expect(isRouted && isOurMistake)
            } else {
                #expect(!isRouted || !isOurMistake)
            }
        }
    }
}
