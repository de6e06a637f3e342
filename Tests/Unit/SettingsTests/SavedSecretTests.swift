import Settings
import Testing

@Suite("Secret files, as people save them")
struct SavedSecretTests {
    @Test(arguments: [
        "%@ \n", "%@\t\r\n", "\n\n%@\n", " \r\n  %@", "\u{FEFF}%@\u{A0}\n", "%@\u{200B}\n\n",
    ])
    func `what cannot be seen is no part of a secret`(form: String) throws {
        let values = [
            "/password": "two words", "/token": "0123456789abcdef", "/users": "jo:$scrypt$x",
            "/hook": "whsec_" + String(repeating: "A", count: 32),
        ]
        let files = values.mapValues { form.replacing("%@", with: $0) }
        let text = good(
            """
            [relay]
            users = "/users"
            [admin]
            token_file = "/token"
            [[webhook]]
            url = "https://hook.example/"
            secret_file = "/hook"
            [[route]]
            domains = ["*"]
            via = "smtps://out.example"
            user = "jo"
            password_file = "/password"
            """)
        let settings = try SettingsParser.parse(text, path: "f", files: memory(files))
        #expect(settings.routes.map(\.password) == ["two words"])
        #expect(settings.admin.token == "0123456789abcdef")
        #expect(settings.webhooks.map(\.secrets) == [[[UInt8](repeating: 0, count: 24)]])
        let users = try UserFile(saved: Array(files["/users", default: ""].utf8))
        #expect(users.hash(of: "jo") == "$scrypt$x")
    }
}
