using KvStore.Analysis.Common;
using Spectre.Console;
using Spectre.Console.Cli;

namespace KvStore.Analysis.Quorum;

/// <summary>
/// Measures what each write quorum costs, beside the theory, and checks that all replicas become identical.
/// </summary>
internal sealed class QuorumCommand(IAnsiConsole console) : AsyncCommand<QuorumSettings>
{
    private const int MaxDelayMs = 1000;

    public override async Task<int> ExecuteAsync(
        CommandContext context, QuorumSettings settings, CancellationToken cancellationToken)
    {
        var files = PrepareFiles(settings.Output);
        using var own = settings.Leader is null ? new KvStoreCluster(MaxDelayMs) : null;
        if (own is not null)
        {
            console.WriteLine("Starting a cluster");
            await own.StartAsync(cancellationToken);
        }

        var leader = settings.Leader?.TrimEnd('/') ?? $"http://{own!.Nodes[0]}";
        var nodes = (await NodeApi.AskAsync(leader, null, cancellationToken))
                .TryGetProperty("followers", out var followers)
            ? followers.EnumerateArray().Select(follower => follower.GetString()!).Prepend(leader).ToList()
            : throw new AnalysisException($"{leader} does not lead. GET / there says who does.");
        var lag = await NodeApi.AskAsync($"{leader}/config/lag", null, cancellationToken);
        var theory = new DelayTheory(
            nodes.Count - 1, lag.GetProperty("min_delay_ms").GetDouble(), lag.GetProperty("max_delay_ms").GetDouble());

        console.WriteLine("Warming up");
        var steps = await new QuorumExperiment(nodes, settings.Writes).RunAsync(
            step => console.WriteLine(
                $"W={step.WriteQuorum}: mean {step.Latency.Mean:0} ms, in theory {theory.MeanMs(step.WriteQuorum):0}; "
                + $"95 of 100 below {step.Latency.P95:0}; all nodes equal after {step.IdenticalAfterMs:0}"),
            cancellationToken);

        var subtitle =
            $"{settings.Writes} writes for each W, {QuorumExperiment.Concurrency} at a time, {theory.Followers} followers, "
                + $"lag {theory.MinDelayMs} to {theory.MaxDelayMs} ms";
        QuorumPlot.Save(steps, theory, subtitle, $"{files}.png");
        await File.WriteAllLinesAsync($"{files}.csv", Rows(steps), cancellationToken);
        if (settings.Explain)
        {
            console.WriteLine(Explain(steps, theory));
        }

        console.WriteLine($"Written: {files}.png, {files}.csv");
        var faults = string.Join('\n', steps.SelectMany(step => step.Faults(theory)));
        console.WriteLine(
            faults.Length > 0
                ? faults
                : $"All {nodes.Count} replicas are identical, and every mean agrees with the theory.");
        return faults.Length > 0 ? 1 : 0;
    }

    // Before a run, not after it.
    private static string PrepareFiles(string folder)
    {
        try
        {
            var files = Path.Combine(Directory.CreateDirectory(folder).FullName, "quorum_vs_latency");
            File.WriteAllText($"{files}.csv", "");
            return files;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new AnalysisException(
                $"'{folder}' cannot be written: {e.Message.TrimEnd('.')}. Name another folder with --output.", e);
        }
    }

    // What the plot shows, in words, from this run's numbers.
    private static string Explain(IReadOnlyList<QuorumStep> steps, DelayTheory theory)
    {
        var first = steps[0];
        var last = steps[^1];
        var n = theory.Followers;
        var growth = (theory.MaxDelayMs - theory.MinDelayMs) / (n + 1);
        var measured =
            string.Join(", ", steps.Zip(steps.Skip(1), (a, b) => Math.Round(b.Latency.Mean - a.Latency.Mean)));
        return $"""
            The leader sends each write to all {n} followers at once, and each shows it after a lag of its own.
            It answers at the W-th confirmation, so a write takes as long as the W-th fastest follower.
            Waiting for one took {first.Latency.Mean:0} ms on average, waiting for {n} took {last.Latency.Mean:0} ms.
            In theory each confirmation more takes (max − min) / (n + 1) = {growth:0} ms longer; measured were {measured} ms.
            What a small quorum saves comes later: until all nodes were equal it took {first.IdenticalAfterMs:0} ms more with W=1,
            and {last.IdenticalAfterMs:0} ms with W={n}. Until then a read on a follower may be stale.
            """;
    }

    private static IEnumerable<string> Rows(IEnumerable<QuorumStep> steps) => steps
        .SelectMany(step => step.Writes.Select(
            write => $"{step.WriteQuorum},{write.SentAfterMs:0.000},{write.LatencyMs:0.000},{write.Outcome}"))
        .Prepend("write_quorum,sent_after_ms,latency_ms,outcome");
}
