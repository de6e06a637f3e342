// APISessionTests.swift - when a command looks for its node.

import Testing

@Suite("API session") struct APISessionTests {
    @Test func `a usage error is reported before a node that cannot be found`() {
        let environment = ["POSTHOUSE_CONFIG": "/nonexistent/posthouse.toml"]
        #expect(run("account", "update", "shop", environment: environment).status == 64)
        #expect(run("account", "show", "shop", environment: environment).status == 66)
    }
}
