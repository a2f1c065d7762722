using System.Reflection;
using KvStore.Tests.Integration;
using Xunit.Sdk;

namespace KvStore.SystemTests.Libraries;

/// <summary>A program of this folder, and what must be installed for it; without that the test is skipped.</summary>
/// <param name="file">
/// It prints <c>ready</c> in the middle of its work, reads until the leader is dead, and ends with 0 if all was right.
/// </param>
/// <param name="library">A path that is there where its library is.</param>
[AttributeUsage(AttributeTargets.Method, AllowMultiple = true)]
internal sealed class ProgramAttribute(string file, string library) : DataAttribute
{
    private const string Python = "/usr/bin/python3"; // Debian's, to which its packages belong.

    private static readonly TimeSpan Limit = TimeSpan.FromMinutes(2);

    private static readonly string NodeModules = Environment.GetEnvironmentVariable("KVSTORE_NODE_MODULES") ?? "";

    public string File => file;

    private string LibraryPath =>
        file.EndsWith(".js", StringComparison.Ordinal) ? Path.Combine(NodeModules, library) : library;

    public override string? Skip
    {
        get => Path.Exists(LibraryPath) ? null : $"{library} is not installed; .ci/run installs it.";
        set => throw new NotSupportedException();
    }

    public override IEnumerable<object[]> GetData(MethodInfo testMethod) => [[file]];

    /// <summary>Runs it as far as its middle.</summary>
    public async Task<Func<Task>> BeginAsync(Cluster cluster)
    {
        var program = Path.GetExtension(file) switch { ".py" => Python, ".php" => "php", ".rb" => "ruby", _ => "node" };
        var process = Process.Start(new ProcessStartInfo("/bin/sh", ["-c", "exec \"$0\" \"$@\" 2>&1", program, file])
        {
            WorkingDirectory = Repository.GetPath("KvStore.Tests", "Libraries"),
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
            Environment =
            {
                ["KVSTORE_NODES"] =
                    string.Join(',', Cluster.Nodes.Select(node => cluster.GetRedisAddress(node).Authority)),
                ["NODE_PATH"] = NodeModules,
                ["PYTHONDONTWRITEBYTECODE"] = "1",
            },
        })!;
        var printed = new StringBuilder();
        await ReadAsync("ready");

        return async () =>
        {
            using (process)
            {
                process.StandardInput.Close();
                await ReadAsync(last: null);
                await process.WaitForExitAsync();
                Assert.True(process.ExitCode == 0, $"{file} ends with {process.ExitCode}. It printed:\n{printed}");
            }
        };

        async Task ReadAsync(string? last)
        {
            try
            {
                string? line;
                while ((line = await process.StandardOutput.ReadLineAsync().WaitAsync(Limit)) != last)
                {
                    Assert.True(line is not null, $"{file} ended early. It printed:\n{printed}");
                    printed.AppendLine(line);
                }
            }
            catch (TimeoutException e)
            {
                process.Kill(entireProcessTree: true);
                throw new TimeoutException($"{file} takes too long. It printed:\n{printed}", e);
            }
        }
    }
}
