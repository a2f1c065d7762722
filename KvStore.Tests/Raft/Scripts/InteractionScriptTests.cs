namespace KvStore.Tests.Raft.Scripts;

/// <summary>Runs the scripts in this folder, and compares what the nodes do with what the scripts say.</summary>
public sealed class InteractionScriptTests
{
    private const string CommandPrefix = "> ";
    private const string OutputPrefix = "  ";

    private static readonly string Folder = Repository.GetPath("KvStore.Tests", "Raft", "Scripts");

    public static TheoryData<string> Names =>
        [.. new DirectoryInfo(Folder).GetFiles("*.txt").Select(file => file.Name).Order()];

    [Theory]
    [MemberData(nameof(Names))]
    public void The_nodes_do_what_the_script_says(string name)
    {
        var path = Path.Combine(Folder, name);
        var expected = File.ReadAllLines(path);

        var actual = Run(expected);

        if (Environment.GetEnvironmentVariable("KVSTORE_REWRITE_SCRIPTS") == "1")
        {
            File.WriteAllLines(path, actual);
            return;
        }

        var line = expected.Zip(actual).TakeWhile(pair => pair.First == pair.Second).Count();
        Assert.True(expected.SequenceEqual(actual), $"""
            {name} differs at line {line + 1}.
            Expected: {expected.ElementAtOrDefault(line)}
            Actual:   {actual.ElementAtOrDefault(line)}
            Run the test with KVSTORE_REWRITE_SCRIPTS=1, and git diff shows all differences.
            """);
    }

    [Theory]
    [MemberData(nameof(Names))]
    public void The_reading_order_lists_the_script(string name) =>
        Assert.Contains($"]({name})", File.ReadAllText(Path.Combine(Folder, "README.md")));

    // Returns the script with the output of each command in place of the expected output.
    private static List<string> Run(string[] script)
    {
        var transcript = new Transcript();
        var cluster = new ScriptedCluster(transcript);
        var lines = new List<string>();
        foreach (var line in script.Where(line => !line.StartsWith(OutputPrefix, StringComparison.Ordinal)))
        {
            lines.Add(line);
            if (line.StartsWith(CommandPrefix, StringComparison.Ordinal))
            {
                cluster.Execute(line[CommandPrefix.Length..].Split(' '));
                lines.AddRange(transcript.RemoveLines().Select(output => OutputPrefix + output));
            }
        }

        return lines;
    }
}
