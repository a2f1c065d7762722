using KvStore.Tests.Cli;

namespace KvStore.SystemTests.Backup;

/// <summary>Runs this build's <c>kvstore</c> tool as a process.</summary>
internal static class PublishedTool
{
    public static async Task<CliResult> RunAsync(Dictionary<string, string> variables, params string[] arguments)
    {
        var tool = Path.Combine(AppContext.BaseDirectory, "KvStore.Cli.dll");
        var result = await ChildProcess.RunAsync("dotnet", [tool, .. arguments], TimeSpan.FromMinutes(3), variables);
        return new CliResult(result.ExitCode, result.Output, result.Error);
    }
}
