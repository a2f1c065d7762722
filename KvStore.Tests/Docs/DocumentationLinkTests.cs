using System.Text.RegularExpressions;

namespace KvStore.Tests.Docs;

/// <summary>Checks that the files, pages and headings that the documentation refers to exist.</summary>
public sealed partial class DocumentationLinkTests
{
    private static readonly string[] DocsPages = Directory.GetFiles(Repository.GetPath("docs"), "*.md");
    private static readonly string[] Pages =
    [
        .. DocsPages,
        .. Directory.GetFiles(Repository.Root, "*.md"),
        .. Directory.GetFiles(Repository.Root, "README.md", SearchOption.AllDirectories)
            .Where(page => Path.GetRelativePath(Repository.Root, page).Split(Path.DirectorySeparatorChar) is var path
                && path.Any(name => name.StartsWith("KvStore.", StringComparison.Ordinal))
                && !path.Any(name => name is "bin" or "obj")),
    ];

    [Fact]
    public void Every_source_file_that_a_page_names_exists()
    {
        var files = Directory.GetFiles(Repository.Root, "*.*", SearchOption.AllDirectories)
            .Select(file => file.Replace('\\', '/'))
            .ToList();

        var missing =
            from page in Pages
            from Match name in SourceFile().Matches(File.ReadAllText(page))
            where !files.Exists(file => file.EndsWith($"/{name.Value}", StringComparison.Ordinal))
            select $"{Path.GetRelativePath(Repository.Root, page)}: {name.Value}";

        AssertNone(missing);
    }

    [Fact]
    public void Every_relative_link_leads_to_an_existing_file_and_heading()
    {
        var broken =
            from page in Pages
            from Match link in RelativeLink().Matches(File.ReadAllText(page))
            where !Resolves(page, link.Groups["path"].Value, link.Groups["anchor"].Value)
            select $"{Path.GetRelativePath(Repository.Root, page)}: {link.Value}";

        AssertNone(broken);
    }

    [Fact]
    public void The_index_lists_every_page()
    {
        var index = File.ReadAllText(Repository.GetPath("docs", "README.md"));

        AssertNone(DocsPages
            .Select(page => Path.GetFileName(page))
            .Where(name => name != "README.md" && !index.Contains($"]({name})", StringComparison.Ordinal)));
    }

    // Unlike Assert.Empty, this prints every item in full.
    private static void AssertNone(IEnumerable<string> problems)
    {
        var text = string.Join('\n', problems);
        Assert.True(text.Length == 0, text);
    }

    private static bool Resolves(string page, string path, string anchor)
    {
        var target = path.Length == 0 ? page : Path.Combine(Path.GetDirectoryName(page)!, path);
        if (!Path.Exists(target))
        {
            return false;
        }

        return anchor.Length == 0
            || File.ReadLines(target).Any(line => line.StartsWith('#') && ToAnchor(line) == anchor);
    }

    private static string ToAnchor(string heading) =>
        string.Concat(heading.Where(c => char.IsLetterOrDigit(c) || c is ' ' or '-'))
            .Trim()
            .Replace(' ', '-')
            .ToLowerInvariant();

    [GeneratedRegex(@"\]\((?<path>[\w./-]*)(#(?<anchor>[\w-]+))?\)")]
    private static partial Regex RelativeLink();

    [GeneratedRegex(@"(?<=`)[\w./]+\.(cs|proto)(?=`)")]
    private static partial Regex SourceFile();
}
