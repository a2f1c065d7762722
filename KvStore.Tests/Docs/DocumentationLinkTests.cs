using System.Text.RegularExpressions;

namespace KvStore.Tests.Docs;

/// <summary>Holds the pages against the repository.</summary>
public sealed partial class DocumentationLinkTests
{
    [Fact]
    public void Every_file_of_code_that_a_page_names_is_there()
    {
        var files = Directory.GetFiles(Repository.Root, "*.*", SearchOption.AllDirectories);

        var missing =
            from page in Directory.EnumerateFiles(Repository.GetPath("docs"), "*.md")
            from Match name in CodeFile().Matches(File.ReadAllText(page))
            where !Array.Exists(files, file => file.EndsWith($"/{name.Value}", StringComparison.Ordinal))
            select $"{Path.GetFileName(page)}: {name.Value}";

        Assert.Empty(missing);
    }

    [Fact]
    public void Every_link_to_a_heading_finds_one()
    {
        var broken =
            from page in Directory.GetFiles(Repository.GetPath("docs"), "*.md")
                .Concat(Directory.GetFiles(Repository.Root, "*.md"))
            from Match link in LinkToHeading().Matches(File.ReadAllText(page))
            let target = link.Groups[1].Success
                ? Path.Combine(Path.GetDirectoryName(page)!, link.Groups[1].Value)
                : page
            where !File.ReadLines(target).Any(line => line.StartsWith('#') && AnchorOf(line) == link.Groups[2].Value)
            select $"{Path.GetFileName(page)}: {link.Value}";

        Assert.Empty(broken);

        static string AnchorOf(string heading) =>
            string.Concat(heading.Where(c => char.IsLetterOrDigit(c) || c is ' ' or '-'))
                .Trim()
                .Replace(' ', '-')
                .ToLowerInvariant();
    }

    [GeneratedRegex(@"\]\(([\w./-]+\.md)?#([\w-]+)\)")]
    private static partial Regex LinkToHeading();

    [GeneratedRegex(@"(?<=`)[\w./]+\.(cs|proto)(?=`)")]
    private static partial Regex CodeFile();
}
