// PageFile.swift - the files of the status page, which the build embeds in the program.
//
// A target of its own, so that only a change of the page compiles them again.

package struct PageFile {
    package let type: String
    package let bytes: [UInt8]

    package init?(path: String) {
        let script = "text/javascript; charset=utf-8"
        switch path {
        case "/":
            (self.type, self.bytes) = ("text/html; charset=utf-8", PackageResources.index_html)
        case "/page.css": (self.type, self.bytes) = ("text/css", PackageResources.page_css)
        case "/icon.svg": (self.type, self.bytes) = ("image/svg+xml", PackageResources.icon_svg)
        case "/page.js": (self.type, self.bytes) = (script, PackageResources.page_js)
        case "/common.js": (self.type, self.bytes) = (script, PackageResources.common_js)
        case "/cluster.js": (self.type, self.bytes) = (script, PackageResources.cluster_js)
        case "/queue.js": (self.type, self.bytes) = (script, PackageResources.queue_js)
        case "/history.js": (self.type, self.bytes) = (script, PackageResources.history_js)
        case _: return nil
        }
    }
}
