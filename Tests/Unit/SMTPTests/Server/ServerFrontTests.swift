import Primitives
import SMTP
import Testing

@Suite("Changes of who the client is: XCLIENT, STARTTLS and SASL") struct ServerFrontTests {
    @Test func `XCLIENT is for trusted fronts, outside transactions`() throws {
        let trace = ServerTrace()
        #expect(!trace.send("EHLO front\r\n").contains("XCLIENT"))
        #expect(trace.send("XCLIENT LOGIN=ann\r\n").hasPrefix("550"))
        trace.session.mayUseXClient = true
        #expect(trace.send("EHLO front\r\n").contains("250-XCLIENT NAME ADDR"))
        for bad in ["", " LOGIN=ann ADDR=x", " COLOR=red", " HELO=a+0D+0Ab", " PORT=65536"] {
            #expect(trace.send("XCLIENT\(bad)\r\n").hasPrefix("501"))
        }
        #expect(trace.send("MAIL FROM:<>\r\nXCLIENT LOGIN=ann\r\nRSET\r\n").contains("\n503"))
        #expect(trace.asked.isEmpty && trace.session.user == nil)

        #expect(
            trace.send("xclient login=a+20b addr=ipv6:::2 name=[Unavailable]\r\nNOOP\r\n") == "")
        var named = XClient()
        (named.login, named.name) = (.given("a b"), .unavailable)
        named.address = .given(try #require(IPAddress("::2")))
        #expect(trace.asked == [.xclient(named)] && trace.session.user == "a b")
        trace.session.greet(into: &trace.out)
        #expect(trace.send("") == "220 mx.example ESMTP Posthouse\n250 2.0.0 Ok")
    }

    @Test func `TLS cannot begin while a body is open`() {
        let trace = ServerTrace(isTrusted: true)
        trace.send("EHLO a\r\nMAIL FROM:<>\r\nRCPT TO:<b@c.example>\r\nBDAT 1\r\nx")
        #expect(trace.send("STARTTLS\r\n").hasPrefix("503"))
        trace.send("RSET\r\nSTARTTLS\r\n")
        #expect(trace.events.suffix(2) == ["abandon", "startTLS"])
    }

    @Test func `a front's certificate does not pass to its client`() {
        let trace = ServerTrace(hasTLS: true)
        trace.session.mayUseXClient = true
        trace.session.certify("front.example")
        trace.send("XCLIENT ADDR=192.0.2.1\r\n")
        #expect(trace.session.user == nil)
    }

    @Test func `other mechanisms go to the driver, with long first responses`() {
        let trace = ServerTrace(hasTLS: true)
        trace.session.authOffer = AuthOffer(["XOAUTH2"], isDelegated: true)
        #expect(trace.send("EHLO a\r\n").contains("250-AUTH XOAUTH2\n"))
        #expect(trace.send("AUTH PLAIN\r\n").hasPrefix("504"))
        let token = [UInt8](repeating: 1, count: 6000)
        trace.send("auth xoauth2 \(Base64.text(token))\r\n")
        trace.session.answerAuth(.challenge([0x78]), into: &trace.out)
        #expect(trace.send("\r\n") == "334 eA==")
        #expect(
            trace.asked == [
                .beginExchange(mechanism: "XOAUTH2", response: token), .continueExchange([]),
            ])
        trace.session.answerAuth(.user("ann"), into: &trace.out)
        #expect(trace.said().hasPrefix("235") && trace.session.mechanism == "XOAUTH2")
    }
}
