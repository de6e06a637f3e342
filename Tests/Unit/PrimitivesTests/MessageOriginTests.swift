import Primitives
import Testing

@Suite("The origin of a message") struct MessageOriginTests {
    @Test(arguments: [
        (MessageOrigin(.smtp, address: IPAddress("192.0.2.7"), localUser: nil), "[192.0.2.7]"),
        (
            MessageOrigin(.smtp, address: IPAddress("2001:db8::7"), localUser: nil),
            "[IPv6:2001:db8::7]"
        ),
        (MessageOrigin(.http, address: IPAddress("192.0.2.7"), localUser: nil), "http:[192.0.2.7]"),
        (
            MessageOrigin(.http, address: IPAddress("::1"), localUser: "uid 7"),
            "http:[IPv6:::1]uid 7"
        ),
        (MessageOrigin(.http, address: nil, localUser: nil), "http:"),
        (MessageOrigin(.sendmail, address: nil, localUser: "a[0]:b"), "sendmail:a[0]:b"),
    ])
    func `its text is read back`(origin: MessageOrigin, text: String) {
        #expect(origin.text == text)
        #expect(MessageOrigin(text: text) == origin)
    }

    @Test(arguments: ["", "admin"])
    func `reports and mail of earlier releases have none`(text: String) {
        #expect(MessageOrigin(text: text) == nil)
    }
}
