using System.Text.RegularExpressions;

namespace KvStore.Tests.Docs;

/// <summary>Checks that the files, headings, types and settings that the documentation refers to exist.</summary>
public sealed partial class DocumentationLinkTests
{
    private static readonly string[] DocsPages =
        Directory.GetFiles(Repository.GetPath("docs"), "*.md", SearchOption.AllDirectories);

    private static readonly string[] Pages =
    [
        .. DocsPages,
        .. Directory.GetFiles(Repository.Root, "*.md"),
        .. Directory.GetFiles(Repository.Root, "README.md", SearchOption.AllDirectories)
            .Where(page => Path.GetRelativePath(Repository.Root, page).Split(Path.DirectorySeparatorChar) is var path
                && path.Any(name => name.StartsWith("KvStore.", StringComparison.Ordinal))
                && !path.Any(name => name is "bin" or "obj")),
    ];

    // The docs name these, but they belong to other software, or are composed at run time.
    private static readonly string[] ForeignNames =
    [
        "AddKubernetesEnvironment", "BacklogPolicy", "EventSource", "LockTake", "RedisSentinel", "SentinelClient",
        "WithRetry", "SSL_CERT_FILE", "AddKeyedRedisDistributedCache", "AddKeyedRedisOutputCache",
        "KVSTORE_HOST", "KVSTORE_HTTPURI", "KVSTORE_PASSWORD", "KVSTORE_PORT", "KVSTORE_READERURI", "KVSTORE_URI",
    ];

    private static readonly string[] SourceExtensions = [".cs", ".razor", ".proto", ".csproj", ".yml", ".yaml", ".py"];

    [Fact]
    public void Every_type_member_and_setting_that_a_page_names_is_in_the_source()
    {
        var words = Directory.GetFiles(Repository.Root, "*.*", SearchOption.AllDirectories)
            .Where(file => SourceExtensions.Contains(Path.GetExtension(file)) && !IsBuildOutput(file))
            .Append(Repository.GetPath(".ci", "nightly"))
            .SelectMany(file => Word().Matches(File.ReadAllText(file)))
            .Select(word => word.Value)
            .ToHashSet();
        words.UnionWith(ForeignNames);

        AssertNone(
            from page in DocsPages.Append(Repository.GetPath("README.md"))
            from Match name in TypeOrSetting().Matches(File.ReadAllText(page))
            where !words.IsSupersetOf(name.Value.Split('.'))
            select $"{Path.GetRelativePath(Repository.Root, page)}: {name.Value}");
    }

    [Fact]
    public void The_reference_has_every_setting_that_a_server_reads()
    {
        string[] projects = ["KvStore.Node", "KvStore.ServiceDefaults", "src"];
        var reference = File.ReadAllText(Repository.GetPath("docs", "reference", "settings.md"));

        AssertNone(projects
            .SelectMany(Repository.GetSourceFiles)
            .Where(file => !IsBuildOutput(file) && SettingsFile().IsMatch(file))
            .SelectMany(file => SettingLiteral().Matches(File.ReadAllText(file)))
            .Select(setting => setting.Value)
            .Where(setting => !reference.Contains($"`{setting}`", StringComparison.Ordinal))
            .Distinct());
    }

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

    /// <summary>A guide that is named only by its title can be renamed or split without anybody noticing.</summary>
    [Fact]
    public void The_source_refers_to_pages_by_paths_that_exist()
    {
        string[] projects = ["KvStore.AppHost", "KvStore.Node", "KvStore.ServiceDefaults", "src", "tools"];

        AssertNone(
            from file in projects.SelectMany(Repository.GetSourceFiles)
            where !IsBuildOutput(file)
            from Match link in PageInSource().Matches(File.ReadAllText(file))
            where !link.Groups["path"].Success
                || !Resolves(Repository.GetPath("README.md"), link.Groups["path"].Value, link.Groups["anchor"].Value)
            select $"{Path.GetRelativePath(Repository.Root, file)}: {link.Value}");
    }

    [Fact]
    public void The_index_lists_every_page()
    {
        var index = File.ReadAllText(Repository.GetPath("docs", "README.md"));

        AssertNone(DocsPages
            .Select(page => Path.GetRelativePath(Repository.GetPath("docs"), page).Replace('\\', '/'))
            .Where(name => name != "README.md" && !index.Contains($"]({name})", StringComparison.Ordinal)));
    }

    // Unlike Assert.Empty, this prints every item in full.
    private static void AssertNone(IEnumerable<string> problems)
    {
        var text = string.Join('\n', problems);
        Assert.True(text.Length == 0, text);
    }

    private static bool IsBuildOutput(string file) =>
        Path.GetRelativePath(Repository.Root, file)
            .Split(Path.DirectorySeparatorChar)
            .Any(name => name is "bin" or "obj");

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

    [GeneratedRegex(@"(?<path>docs/[\w/-]+\.md)(#(?<anchor>[\w-]+))?|\bthe \w+ guide\b")]
    private static partial Regex PageInSource();

    [GeneratedRegex(@"(?<=`)[\w./]+\.(cs|proto)(?=`)")]
    private static partial Regex SourceFile();

    [GeneratedRegex(@"\w+")]
    private static partial Regex Word();

    // Such as `RaftNode`, `Proposer.Validate` and `QUOTA_MB=8`.
    [GeneratedRegex(@"(?<=`)(([A-Z][a-z0-9]+\.?){2,}|[A-Z]+(_[A-Z0-9]+)+)(?=[`(=])")]
    private static partial Regex TypeOrSetting();

    [GeneratedRegex(@"(Options|Settings|MemoryBudget|Admission|Exception)\.cs$")]
    private static partial Regex SettingsFile();

    [GeneratedRegex(@"(?<="")[A-Z]+(_[A-Z0-9]+)+(?="")")]
    private static partial Regex SettingLiteral();
}
