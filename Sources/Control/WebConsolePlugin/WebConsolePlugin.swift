// WebConsolePlugin.swift - has the build embed every file in the target's folder `Files`.
//
// Why       SwiftPM's `embedInCode` needs a list of the files, and writes a literal for each byte,
//           which takes long to compile.

import Foundation
import PackagePlugin

@main struct WebConsolePlugin: BuildToolPlugin {
    func createBuildCommands(context: PluginContext, target: any Target) throws -> [Command] {
        let folder = target.directoryURL.appending(path: "Files")
        let script = target.directoryURL.appending(path: "embed")
        let output = context.pluginWorkDirectoryURL.appending(path: "EmbeddedFiles.swift")
        let names = try FileManager.default.subpathsOfDirectory(atPath: folder.path)
            .filter { name in [".html", ".css", ".js", ".svg"].contains { name.hasSuffix($0) } }
            .sorted()
        return [
            .buildCommand(
                displayName: "Embedding the console", executable: URL(filePath: "/bin/sh"),
                arguments: [script.path, output.path, folder.path] + names,
                inputFiles: [script] + names.map { folder.appending(path: $0) },
                outputFiles: [output])
        ]
    }
}
