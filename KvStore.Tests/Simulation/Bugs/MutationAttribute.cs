using System.Text.RegularExpressions;

namespace KvStore.Tests.Simulation;

/// <summary>Declares how to insert an <see cref="InjectedBug"/> into the product's source.</summary>
/// <param name="excerpt">
/// A piece of the source with the insertions in double brackets, such as <c>if ([[BUG || ]]hasMajority)</c>. The text
/// outside the brackets must occur exactly once in the product, with any whitespace. <c>BUG</c> is true while the bug
/// is active; otherwise the insertions must not change the behaviour.
/// </param>
[AttributeUsage(AttributeTargets.Field, AllowMultiple = true)]
internal sealed partial class MutationAttribute(string excerpt) : Attribute
{
    public string Excerpt => excerpt;

    /// <summary>Finds the excerpt in the sources, and returns what to insert where.</summary>
    /// <param name="sources">The text of each source file, by its path.</param>
    /// <exception cref="InvalidOperationException">The excerpt does not occur exactly once.</exception>
    public IEnumerable<(string Path, int Offset, string Text)> Locate(
        InjectedBug bug, IReadOnlyDictionary<string, string> sources)
    {
        // Source text and insertions alternate. An empty group marks the position of each insertion.
        var pieces = Insertion().Split(excerpt);
        var pattern = new Regex(string.Concat(pieces.Select((piece, i) => i % 2 == 0 ? ToPattern(piece) : "()")));
        var matches = sources
            .SelectMany(source => pattern.Matches(source.Value).Select(match => (Path: source.Key, Match: match)))
            .ToList();
        if (matches is not [var (path, found)])
        {
            throw new InvalidOperationException(
                $"The product contains this excerpt {matches.Count} times instead of once. "
                + $"Adapt the mutation of {bug} in InjectedBug.cs to the current code: {excerpt}");
        }

        return found.Groups.Values.Skip(1).Select((group, i) =>
            (path, group.Index, pieces[(2 * i) + 1].Replace("BUG", $"(Mutant.Bug == {bug:D})")));
    }

    private static string ToPattern(string text) => string.Join(@"\s+", Whitespace().Split(text).Select(Regex.Escape));

    [GeneratedRegex(@"\[\[(.*?)\]\]", RegexOptions.Singleline)]
    private static partial Regex Insertion();

    [GeneratedRegex(@"\s+")]
    private static partial Regex Whitespace();
}
