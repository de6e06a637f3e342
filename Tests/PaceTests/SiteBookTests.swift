import Pace
import SMTP
import Settings
import Testing

@Suite("Sites")
struct SiteBookTests {
    @Test func `the settings know the built-in names, classes and scopes`() {
        #expect(Provider.all.map(\.name) == Settings.Site.builtInNames)
        #expect(ReplyClass.allCases.map(\.label) == Settings.ReplyRule.classes)
        #expect(ReplyScope.allCases.map(\.label) == Settings.ReplyRule.scopes)
    }
}
