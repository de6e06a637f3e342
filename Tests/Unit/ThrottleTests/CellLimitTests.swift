import Settings
import Testing
import Throttle

@Suite("Limits that cells share")
struct CellLimitTests {
    @Test(arguments: [
        ("600/m", 1, "600/m"), ("600/m", 3, "200/m"), ("100/m", 3, "33/m"), ("10/s", 4, "150/m"),
        ("3/h", 3, "1/h"),
    ])
    func `a rate is divided, and never rounded up`(rate: String, cells: Int, part: String) throws {
        #expect(try #require(Settings.Rate(rate)).divided(by: cells).description == part)
    }

    @Test func `stated, built-in and default limits are divided`() throws {
        let provider =
            "name = \"p\"\ndomains = [\"p.example\"]\nconnections = 7\nrate = \"900/m\"\n"
        let directory = ProviderDirectory(
            try settings("[delivery]\ncells = 3\n[[provider]]\n" + provider))
        #expect(directory.provider(named: "p").connections == Provider.Limit(start: 2, most: 2))
        #expect(directory.provider(named: "p").rate?.start.description == "300/m")
        #expect(
            directory.provider(named: "google").connections == Provider.Limit(start: 1, most: 33))
        #expect(directory.provider(named: "google").rate?.start.description == "200/m")
        #expect(
            directory.provider(named: "other.example").connections
                == Provider.Limit(start: 6, most: 6))
    }

    @Test(arguments: [
        "connections_per_destination = N\n", "[[provider]]\nname = \"google\"\nconnections = N\n",
        "[[provider]]\nname = \"google\"\nrate = \"N/h\"\n",
    ])
    func `a stated limit must leave something for each cell`(limit: String) throws {
        let text = "[delivery]\ncells = 3\n" + limit
        _ = try settings(text.replacing("N", with: "3"))
        let error = #expect(throws: (any Error).self) {
            try settings(text.replacing("N", with: "2"))
        }
        #expect("\(try #require(error))".contains("a limit of 2 cannot be divided among 3 cells"))
    }
}
