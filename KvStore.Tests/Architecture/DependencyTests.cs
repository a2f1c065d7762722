using System.Reflection;
using System.Runtime.CompilerServices;
using System.Text.RegularExpressions;
using System.Xml.Linq;
using NetArchTest.Rules;

namespace KvStore.Tests.Architecture;

/// <summary>Keeps the references between projects, and between the folders of a project, pointing one way.</summary>
public sealed partial class DependencyTests
{
    // The projects that each project may use, as in docs/architecture.md.
    private static readonly Dictionary<string, string> AllowedProjects = new()
    {
        ["src/KvStore.Raft"] = "",
        ["src/KvStore.Resp"] = "",
        ["src/KvStore.Client"] = "",
        ["KvStore.ServiceDefaults"] = "",
        ["src/KvStore.Storage"] = "Raft",
        ["src/KvStore.Backup"] = "Raft Storage",
        ["src/KvStore.Rdb"] = "Resp Storage",
        ["src/KvStore.Commands"] = "Rdb Resp Storage",
        ["src/KvStore.Scripting"] = "Resp Storage",
        ["src/KvStore.Search"] = "Commands Resp Storage",
        ["src/KvStore.Transport"] = "Client Resp",
        ["src/KvStore.Proxy"] = "Client Resp ServiceDefaults Transport",
        ["src/KvStore.Hosting"] = "Client",
        ["src/KvStore.Web"] = "Client ServiceDefaults Transport",
        ["KvStore.Node"] =
            "Backup Client Commands Proxy Raft Rdb Resp Scripting Search ServiceDefaults Storage Transport",
        ["KvStore.AppHost"] = "Hosting",
        ["tools/KvStore.Cli"] = "Backup Client Raft Rdb Resp Storage",
        ["tools/KvStore.Analysis"] = "Client Node",
        ["tools/KvStore.Benchmarks"] = "Analysis Cli Client Resp",
    };

    // A folder may use only those after it. A subfolder that is not listed counts as a part of its parent. The folders
    // of Raft are missing, because they work on one shared state.
    private static readonly Dictionary<string, string> FolderOrders = new()
    {
        ["KvStore.Node"] = """
            . Http/Endpoints Http/Requests Redis/Listener Redis/Commands Sharding/Api Http/Routing Http/Contract
            ExactlyOnce Redis/Dispatch Redis/Reports Redis/Connection
            Sharding ExactlyOnce/Sessions Redis/Acl Redis/PubSub Redis/Tracking Redis/Monitoring Redis
            Peers Backups Listeners
            Replication/Loop Replication/Watch Replication Replication/Writes ExactlyOnce/Recovery Replication/Reads
            Replication/Eviction Replication/Policies Replication/Status
            Execution ExactlyOnce/Receipts Integrity Telemetry Configuration Runtime
            """,
        ["src/KvStore.Storage"] = "Types Transactions . Snapshots State Cache Log Rows Trees Engine/RocksDb Engine",
        ["src/KvStore.Commands"] = ". Collections Json Strings Keys Streams Metadata",
        ["src/KvStore.Scripting"] = ". Libraries Compiler Runtime",
        ["src/KvStore.Search"] = "Commands . Aggregation Queries Vectors Indexing Schema Expressions Text Common",
        ["src/KvStore.Backup"] = ". Targets",
        ["src/KvStore.Client"] = "Cluster . Api Configuration",
        ["src/KvStore.Transport"] = "Settings Listeners Tunnels Relay Http Sockets Memory",
        ["src/KvStore.Proxy"] = ". Http Redis Leaders Telemetry Configuration",
        ["src/KvStore.Hosting"] = ". Publishing Compose Operations Resources",
        ["tools/KvStore.Cli"] = ". Commands Export Restore Import Infrastructure",
        ["tools/KvStore.Analysis"] = ". Quorum Common",
        ["tools/KvStore.Benchmarks"] = ". Failover Search Stores",
    };

    public static TheoryData<string> Projects => [.. AllowedProjects.Keys];

    public static TheoryData<string> LayeredProjects => [.. FolderOrders.Keys];

    [Fact]
    public void Every_project_of_the_product_has_a_rule()
    {
        var projects = ProjectInSolution().Matches(File.ReadAllText(Repository.GetPath("KvStore.sln")))
            .Select(match => match.Groups[1].Value.Replace('\\', '/'))
            .Where(project => !project.EndsWith("Tests", StringComparison.Ordinal))
            .Except(["tools/KvStore.DebugNode"]); // Not shipped, and not built with the solution.

        Assert.Equal(projects.Order(), AllowedProjects.Keys.Order());
    }

    // The assembly also shows the use of a project that is referenced only through another.
    [Theory]
    [MemberData(nameof(Projects))]
    public void A_project_uses_only_the_projects_beneath_it(string project)
    {
        var declared = XDocument.Load(Repository.GetPath(project, $"{Path.GetFileName(project)}.csproj"))
            .Descendants("ProjectReference")
            .Select(item => Path.GetFileNameWithoutExtension(item.Attribute("Include")!.Value.Replace('\\', '/')));
        var used = Load(project).GetReferencedAssemblies()
            .Select(reference => reference.Name!)
            .Where(name => name.StartsWith("KvStore.", StringComparison.Ordinal));

        Assert.Empty(declared.Union(used).Except(Split(AllowedProjects[project]).Select(name => $"KvStore.{name}")));
    }

    [Theory]
    [MemberData(nameof(Projects))]
    public void Only_the_tests_see_the_internals_of_a_project(string project)
    {
        var friends = Load(project).GetCustomAttributes<InternalsVisibleToAttribute>();

        Assert.Empty(friends.Select(friend => friend.AssemblyName).Except(["KvStore.Tests", "KvStore.SystemTests"]));
    }

    [Theory]
    [MemberData(nameof(LayeredProjects))]
    public void A_folder_uses_only_the_folders_beneath_it(string project)
    {
        var order = Split(FolderOrders[project]);
        var typesByFolder = FindTypes(project, order);
        var types = Types.InAssembly(Load(project));

        var violations = new List<string>();
        for (var i = 1; i < order.Length; i++)
        {
            var own = typesByFolder[order[i]].ToHashSet();
            var above = order[..i].SelectMany(folder => typesByFolder[folder]).ToArray();
            Assert.True(own.Count > 0, $"{project} has no types in {order[i]}.");
            var result = types.That().MeetCustomRule(type => own.Contains(type.FullName.Split('/')[0]))
                .ShouldNot().HaveDependencyOnAny(above)
                .GetResult();
            violations.AddRange(result.FailingTypes.Select(type => $"{order[i]}: {type.Name}. {type.Explanation}"));
        }

        Assert.True(violations.Count == 0, string.Join(Environment.NewLine, violations));
    }

    // Returns the full names of the types that each folder declares. Namespaces are coarser than folders.
    private static ILookup<string, string> FindTypes(string project, string[] folders)
    {
        var types = Load(project).GetTypes().ToLookup(type => type.FullName!.Split('`')[0]);
        var declarations =
            from file in Repository.GetSourceFiles(project)
            let text = File.ReadAllText(file)
            let folder = Path.GetRelativePath(Repository.GetPath(project), Path.GetDirectoryName(file)!)
            from declaration in TypeDeclaration().Matches(text)
            from type in types[$"{Namespace().Match(text).Groups[1]}.{declaration.Groups[1]}"]
            select (Folder: FindListedFolder(folder.Replace('\\', '/')), Type: type.FullName!);
        return declarations.ToLookup(declaration => declaration.Folder, declaration => declaration.Type);

        string FindListedFolder(string folder) => folders
            .Where(listed => folder == listed || folder.StartsWith($"{listed}/", StringComparison.Ordinal))
            .MaxBy(listed => listed.Length)
            ?? throw new InvalidOperationException($"Add {project}/{folder} to {nameof(FolderOrders)}.");
    }

    private static Assembly Load(string project) => Assembly.Load(Path.GetFileName(project));

    private static string[] Split(string names) =>
        names.Split([' ', '\r', '\n'], StringSplitOptions.RemoveEmptyEntries);

    [GeneratedRegex(@"""([\w.\\]+)\\[\w.]+\.csproj""")]
    private static partial Regex ProjectInSolution();

    [GeneratedRegex(@"^namespace ([\w.]+);", RegexOptions.Multiline)]
    private static partial Regex Namespace();

    [GeneratedRegex(@"^(?:public|internal)(?: [a-z]+)*(?: delegate \S+)? ([A-Z]\w+)", RegexOptions.Multiline)]
    private static partial Regex TypeDeclaration();
}
