using System.Reflection;
using System.Runtime.Loader;
using System.Xml.Linq;

namespace KvStore.Tests.Simulation;

/// <summary>
/// A second build of the node, into whose source every <see cref="InjectedBug"/> has been inserted. It is compiled on
/// first use, as the configuration <c>Mutant</c>, and loaded beside the real one with a second copy of the tests.
/// </summary>
internal sealed class MutantBuild : AssemblyLoadContext
{
    private const string Configuration = "Mutant";

    // Compiled into KvStore.Raft, which the other two projects reference. Flag lets one mutation signal to another.
    private const string SwitchSource = """
        public static class Mutant
        {
            [System.ThreadStatic] public static int Bug;
            [System.ThreadStatic] public static bool Flag;
        }
        """;

    private static readonly string[] Projects = ["src/KvStore.Raft", "src/KvStore.Storage", "KvStore.Node"];
    private static readonly TimeSpan BuildTimeout = TimeSpan.FromMinutes(10);
    private static readonly FieldInfo? ActiveBug = typeof(RaftNode).Assembly.GetType("Mutant")?.GetField("Bug");
    private static readonly Lazy<Task<MutantBuild>> Instance = new(BuildAsync);

    private static string WorkFolder => Repository.GetPath("KvStore.Tests", "obj", Configuration);

    private static string OutputFolder => Path.Combine(WorkFolder, "bin");

    /// <summary>Calls a static method of the tests, bound to the mutant build, on a thread of its own.</summary>
    /// <param name="arguments">Enums, or values of types from outside this repository. So is the result.</param>
    public static async Task<T> InvokeAsync<T>(Delegate method, params object[] arguments)
    {
        var build = await Instance.Value;
        var tests = build.LoadFromAssemblyName(typeof(MutantBuild).Assembly.GetName());
        var copy = tests.ManifestModule.ResolveMethod(method.Method.MetadataToken)!;
        var converted = arguments
            .Zip(copy.GetParameters(), (value, to) => value is Enum ? Enum.ToObject(to.ParameterType, value) : value)
            .ToArray();
        return await Task.Factory.StartNew(
            () => (T)copy.Invoke(null, BindingFlags.DoNotWrapExceptions, binder: null, converted, culture: null)!,
            CancellationToken.None,
            TaskCreationOptions.LongRunning,
            TaskScheduler.Default);
    }

    /// <summary>Activates a bug on the current thread, in place of the previous one.</summary>
    /// <exception cref="InvalidOperationException">The caller was not called by <see cref="InvokeAsync"/>.</exception>
    public static void Activate(InjectedBug bug)
    {
        if (ActiveBug is null && bug != InjectedBug.None)
        {
            throw new InvalidOperationException($"{bug} exists only within {nameof(MutantBuild)}.InvokeAsync.");
        }

        ActiveBug?.SetValue(null, (int)bug);
    }

    protected override Assembly? Load(AssemblyName name)
    {
        if (name.Name?.StartsWith("KvStore.", StringComparison.Ordinal) != true)
        {
            return null; // Shared with the default context.
        }

        var isMutated = Projects.Any(project => Path.GetFileName(project) == name.Name);
        var folder = isMutated ? OutputFolder : AppContext.BaseDirectory;
        return LoadFromAssemblyPath(Path.Combine(folder, $"{name.Name}.dll"));
    }

    private static async Task<MutantBuild> BuildAsync()
    {
        string[] arguments =
        [
            "build", Repository.GetPath("KvStore.Node"), "--no-restore", "--configuration", Configuration,
            "--output", OutputFolder, "--verbosity", "quiet", "-nodeReuse:false",
            "-p:RunAnalyzers=false", "-p:TreatWarningsAsErrors=false", "-p:WarningLevel=0",
            $"-p:CustomAfterMicrosoftCommonTargets={WriteMutatedSources()}",
        ];
        (await ChildProcess.RunAsync("dotnet", arguments, BuildTimeout)).EnsureSuccess();
        return new MutantBuild();
    }

    // Returns the path of an MSBuild file that puts the mutated files in place of the original ones.
    private static string WriteMutatedSources()
    {
        var sources = Projects.SelectMany(Repository.GetSourceFiles).ToDictionary(path => path, File.ReadAllText);
        var insertions =
            from bug in Enum.GetValues<InjectedBug>()
            from mutation in typeof(InjectedBug).GetField(bug.ToString())!.GetCustomAttributes<MutationAttribute>()
            from insertion in mutation.Locate(bug, sources)
            select insertion;
        var items = new XElement("ItemGroup", Include(Projects[0], Write("Mutant.cs", SwitchSource)));
        foreach (var file in insertions.GroupBy(insertion => insertion.Path))
        {
            var text = new StringBuilder(sources[file.Key]);
            foreach (var insertion in file.OrderByDescending(insertion => insertion.Offset))
            {
                text.Insert(insertion.Offset, insertion.Text);
            }

            var path = Path.GetRelativePath(Repository.Root, file.Key).Replace('\\', '/');
            var project = Projects.Single(project => path.StartsWith($"{project}/", StringComparison.Ordinal));
            items.Add(new XElement("Compile", new XAttribute("Remove", file.Key)));
            items.Add(Include(project, Write(path, text.ToString())));
        }

        return Write("Mutant.targets", new XElement("Project", items).ToString());
    }

    private static XElement Include(string project, string path) => new(
        "Compile",
        new XAttribute("Include", path),
        new XAttribute("Condition", $"'$(MSBuildProjectName)' == '{Path.GetFileName(project)}'"));

    // Leaves an unchanged file alone, so that the build is incremental.
    private static string Write(string name, string text)
    {
        var path = Path.Combine(WorkFolder, name);
        if (!File.Exists(path) || File.ReadAllText(path) != text)
        {
            Directory.CreateDirectory(Path.GetDirectoryName(path)!);
            File.WriteAllText(path, text);
        }

        return path;
    }
}
