using KvStore.Cli;
using KvStore.Cli.Infrastructure;

namespace KvStore.Tests.Cli;

/// <summary>Runs the <c>kvstore</c> tool in the test process, isolated from the machine's environment.</summary>
internal static class KvStoreCli
{
    public static Task<CliResult> RunAsync(params string[] args) => RunAsync(args, environment: []);

    /// <param name="interrupt">Simulates Ctrl+C.</param>
    public static async Task<CliResult> RunAsync(
        string[] args, Dictionary<string, string?> environment, CancellationToken interrupt = default)
    {
        var output = new StringWriter { NewLine = "\n" };
        var error = new StringWriter { NewLine = "\n" };
        var synchronizedError = TextWriter.Synchronized(error);

        // A healthy node on a busy machine must never be mistaken for an unreachable one.
        using var context = new CliContext(environment.GetValueOrDefault, output, synchronizedError)
        {
            DefaultTimeout = TimeSpan.FromMinutes(1),
            MeasureVolume = _ => (1L << 40, 1L << 40),
        };
        var exitCode = await CliApplication.RunAsync(args, context, interrupt);

        // An aborted import may still be writing its last progress line. The wrapper synchronizes on itself.
        lock (synchronizedError)
        {
            return new CliResult((int)exitCode, output.ToString(), error.ToString());
        }
    }
}
