using System.Runtime.InteropServices;
using KvStore.Resp.Rdb;

namespace KvStore.Cli.Import;

/// <summary>Moves what a Redis, a Valkey or an RDB file has to a cluster, while it is in use.</summary>
internal static class ImportCommand
{
    /// <summary>Runs <c>import</c>.</summary>
    /// <returns>The exit code: 1 when the cluster lacks anything; null when the arguments are not understood.</returns>
    public static async Task<int?> RunAsync(string[] args)
    {
        if (args is not [var from, "--to", var to, .. var rest]
            || rest is not ([] or ["--once"])
            || AddressOf(to) is not { } target
            || (AddressOf(from) is null && !File.Exists(from)))
        {
            return null;
        }

        using var stop = new CancellationTokenSource();
        using var interrupted = PosixSignalRegistration.Create(PosixSignal.SIGINT, Stop);
        using var ended = PosixSignalRegistration.Create(PosixSignal.SIGTERM, Stop);
        if (rest is ["--once"])
        {
            await stop.CancelAsync();
        }

        try
        {
            var move = new Importer(target, stop.Token);
            return await Task.Run(() => File.Exists(from) ? move.Run(from) : move.Run(AddressOf(from)!)) ? 0 : 1;
        }
        catch (Exception e) when (Unwrap(e) is IOException or RdbException or UnauthorizedAccessException)
        {
            await Console.Error.WriteLineAsync(
                $"{Environment.NewLine}{Unwrap(e).Message} Do the same again: nothing is lost by it.");
            return 1;
        }

        // Once to go on with the comparison; and once more to end at once.
        void Stop(PosixSignalContext signal)
        {
            signal.Cancel = !stop.IsCancellationRequested;
            stop.Cancel();
        }
    }

    private static Exception Unwrap(Exception e) =>
        e is AggregateException { InnerException: { } inner } ? Unwrap(inner) : e;

    private static Uri? AddressOf(string text) =>
        Uri.TryCreate(
                text.Contains("://", StringComparison.Ordinal) ? text : $"redis://{text}",
                UriKind.Absolute,
                out var address)
            && address.Scheme is "redis" or "rediss" ? address : null;
}
