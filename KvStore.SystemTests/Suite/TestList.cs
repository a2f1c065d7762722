using System.IO.Enumeration;

namespace KvStore.SystemTests.Suite;

/// <summary>A list of tests in Redis's suite, each with the reason why it is listed.</summary>
/// <remarks>
/// A line that starts with <c>#</c> is a comment. A line in square brackets is the reason for the lines that follow,
/// which have the form <c>file: test name</c>. In the name, <c>*</c> matches any text.
/// </remarks>
internal sealed class TestList
{
    private readonly List<(string File, string Pattern, string Reason)> _entries = [];

    /// <summary>Reads a list from this folder.</summary>
    public TestList(string fileName)
    {
        var reason = "";
        foreach (var line in File.ReadLines(Repository.GetPath("KvStore.SystemTests", "Suite", fileName)))
        {
            if (line is ['[', .. var text, ']'])
            {
                reason = text;
            }
            else if (line is not ("" or ['#', ..]))
            {
                var parts = line.Split(": ", 2);
                _entries.Add((parts[0], parts[1], reason));
            }
        }
    }

    /// <summary>Returns whether a pattern of a list matches a test's name.</summary>
    public static bool Matches(string pattern, string test) =>
        FileSystemName.MatchesSimpleExpression(pattern, test, ignoreCase: false);

    /// <summary>Returns the patterns for a test file.</summary>
    public IEnumerable<string> GetPatterns(string file) =>
        _entries.Where(entry => entry.File == file).Select(entry => entry.Pattern);

    /// <summary>Returns why a test is listed, or null if it is not.</summary>
    public string? FindReason(string file, string test) =>
        _entries.Find(entry => entry.File == file && Matches(entry.Pattern, test)).Reason;
}
