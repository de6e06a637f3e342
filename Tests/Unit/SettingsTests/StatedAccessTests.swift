import Settings
import SettingsFiles
import Testing

@Suite("Who is new in a version of the settings")
struct StatedAccessTests {
    private func added(_ old: SettingsBundle, _ new: SettingsBundle) throws -> [String] {
        try StatedAccess(new, beside: old).added(since: StatedAccess(old, beside: new))
    }

    private static func rule(_ action: String, _ conditions: String) -> String {
        "[[access]]\ndo = '\(action)'\n\(conditions)\n"
    }

    private static let listener = "[[listener]]\naddress = '0.0.0.0:25'\n"
    private static let accepts = "an access rule accepts"
    private static let frees = "an access rule no longer stops"

    private static let cases: [(String, String, [String])] = [
        ("relay.allow = ['10.0.0.0/8']", "relay.allow = ['10.1.0.0/16']", []),
        ("", "relay.domains = ['a.example']", []),
        (
            listener + "allow = []", listener + "allow = ['10.0.0.9']",
            ["10.0.0.9/32 may send to anywhere without signing in at 0.0.0.0:25"]
        ),
        ("", "sso.roles = { ops = 'admin' }", ["the group ops gets the role admin"]),
        ("", "[[copy]]\nbcc = ['a@b.example']", ["a@b.example gets copies of mail"]),
        (
            rule("accept", "users = ['jo']"), rule("accept", "users = ['jo', 'al']"),
            ["\(accepts) the user al"]
        ),
        (rule("accept", "users = ['jo', 'al']"), rule("accept", "users = ['jo']"), []),
        (
            rule("accept", "users = ['!jo', '!al']"), rule("accept", "users = ['!jo']"),
            ["\(accepts) the user al"]
        ),
        (
            rule("accept", "users = ['jo']\nto = ['*@a.example']"),
            rule("accept", "users = ['jo']"), ["\(accepts) the user jo"]
        ),
        (rule("refuse", "clients = ['10.0.0.9']"), "", ["\(frees) the client 10.0.0.9/32"]),
        ("", rule("refuse", "clients = ['10.0.0.9']"), []),
        (
            rule("hold", "users = ['!jo']"), rule("hold", "users = ['!jo', '!al']"),
            ["\(frees) the user al"]
        ),
        (rule("refuse", "from = ['*@spam.example']"), "", []),
        (rule("refuse", "users = ['jo']\nreply = 'no'"), rule("refuse", "users = ['jo']"), []),
    ]

    @Test(arguments: cases)
    func `only wider access is named`(old: String, new: String, named: [String]) throws {
        #expect(try self.added(stored(old), stored(new)) == named)
    }

    @Test func `the entries of a list's file are named`() throws {
        let rule = Self.rule("refuse", "clients_file = '/blocked'")
        let old = try stored(rule, ["/blocked": "10.0.0.1\n10.0.0.2 # spam\n"])
        let new = try stored(rule, ["/blocked": "10.0.0.1\n"])
        #expect(try self.added(old, new) == ["\(Self.frees) the client 10.0.0.2"])
        #expect(try self.added(new, old) == [])
    }
}
