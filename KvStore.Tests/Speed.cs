namespace KvStore.Tests;

/// <summary>The trait of the tests that a plain <c>dotnet test</c> leaves out.</summary>
internal static class Speed
{
    public const string Trait = "Speed";

    /// <summary>Takes several seconds on two cores, and runs for every change, in <c>.ci/run</c>.</summary>
    public const string Medium = "Medium";

    /// <summary>Takes about ten seconds or more on two cores, and runs in <c>.ci/nightly slow</c>.</summary>
    public const string Slow = "Slow";

    /// <summary>Selects the quick tests for a <c>dotnet test</c> without a filter. An IDE still sees all.</summary>
    public static string[] AddDefaultFilter(string[] args) =>
        TestRunner.IsDotnetTest(args) && !args.Any(arg => arg.StartsWith("--filter", StringComparison.Ordinal))
            ? [.. args, "--filter", $"{Trait}!={Medium}&{Trait}!={Slow}"]
            : args;
}
