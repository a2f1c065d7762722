using System.IO.Compression;
using System.Text.Json;

namespace KvStore.SystemTests.Comparison;

/// <summary>
/// The <c>search-replies</c> command: sends a node the searches whose replies the valkey-search project has recorded
/// from Redis Stack, and prints the differences by kind.
/// </summary>
/// <remarks>
/// Each line of the folder's <c>*.jsonl.gz</c> files is either a <see cref="RecordedSearch"/>, or the <c>data_set</c>
/// and the <c>setup</c> requests for the lines that follow. Bytes that are not UTF-8 are <c>{"base64": …}</c>.
/// </remarks>
internal static class SearchRepliesCommand
{
    public const string Arguments = "FOLDER";

    private const double MinMatchingPercent = 99.7;
    private const int ExamplesPerKind = 2;
    private const int MaxExampleLength = 300;

    /// <returns>The exit code: 0 if enough replies match.</returns>
    public static async Task<int> RunAsync(string[] args)
    {
        var files = args is [var folder] && Directory.Exists(folder) ? Directory.GetFiles(folder, "*.jsonl.gz") : [];
        if (files.Length == 0)
        {
            Console.Error.WriteLine($"Usage: search-replies {Arguments}, where the folder has *.jsonl.gz files");
            return 1;
        }

        await using var cluster = await TestCluster.StartAsync(
            new() { Size = 1, Settings = new() { ["ALLOW_FLUSH"] = "true", ["WRITE_QUORUM"] = "0" } });
        using var client = new BlockingClient(cluster.GetRedisPort(cluster.Leader.Id));
        var differences = new List<Difference>();
        var count = files.Order().Sum(file => Replay(client, file, differences));
        Print(differences);

        var matching = count - differences.Count;
        var percent = 100.0 * matching / count;
        Console.WriteLine($"{matching} of {count} replies match: {percent:0.00} %, and {MinMatchingPercent} % must.");
        return percent >= MinMatchingPercent ? 0 : 1;
    }

    /// <returns>The number of searches in the file.</returns>
    private static int Replay(BlockingClient client, string file, List<Difference> differences)
    {
        using var reader = new StreamReader(new GZipStream(File.OpenRead(file), CompressionMode.Decompress));
        var dataSet = "";
        var count = 0;
        while (reader.ReadLine() is { } text)
        {
            var line = JsonElement.Parse(text);
            if (line.TryGetProperty("setup", out var setup))
            {
                dataSet = line.GetProperty("data_set").GetString()!;
                Load(client, dataSet, setup);
                continue;
            }

            count++;
            var search = RecordedSearch.Parse(line);
            var actual = client.Execute(search.Request);
            if (search.FindDifference(actual) is { } kind)
            {
                differences.Add(new Difference($"{Path.GetFileName(file)}, {kind}", dataSet, search, actual));
            }
        }

        return count;
    }

    private static void Load(BlockingClient client, string dataSet, JsonElement setup)
    {
        foreach (var request in setup.EnumerateArray().Select(RecordedSearch.ParseRequest).Prepend([[.. "FLUSHALL"u8]]))
        {
            if (client.Execute(request) is { Kind: '-' } error)
            {
                throw new InvalidOperationException($"The data set \"{dataSet}\" cannot be loaded: {error.Text}");
            }
        }
    }

    private static void Print(List<Difference> differences)
    {
        foreach (var kind in differences.GroupBy(difference => difference.Kind).OrderByDescending(Enumerable.Count))
        {
            Console.WriteLine($"{kind.Key}: {kind.Count()}");
            foreach (var (dataSet, count) in kind.CountBy(difference => difference.DataSet))
            {
                Console.WriteLine($"  {count} in \"{dataSet}\"");
            }

            foreach (var example in kind.DistinctBy(difference => difference.DataSet).Take(ExamplesPerKind))
            {
                Console.WriteLine($"  Example:   {Shorten($"{example.Search}")}");
                Console.WriteLine($"    Redis:   {Shorten(example.Search.Expected?.ToString() ?? "an error")}");
                Console.WriteLine($"    KvStore: {Shorten($"{example.Actual}")}");
            }
        }
    }

    private static string Shorten(string text) =>
        text.Length > MaxExampleLength ? $"{text[..MaxExampleLength]}…" : text;

    private sealed record Difference(string Kind, string DataSet, RecordedSearch Search, ServerReply Actual);
}
