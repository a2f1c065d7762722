namespace KvStore.Tests;

/// <summary>Locates files in the checkout that the tests were built from.</summary>
internal static class Repository
{
    /// <summary>The directory that contains <c>KvStore.sln</c>.</summary>
    public static string Root { get; } = FindRoot();

    /// <summary>Returns the absolute path of a file or directory in the checkout.</summary>
    public static string GetPath(params string[] segments) => Path.Combine([Root, .. segments]);

    /// <summary>Returns the absolute paths of a project's C# files, without the generated ones.</summary>
    /// <param name="project">The project's directory, relative to <see cref="Root"/>.</param>
    public static IEnumerable<string> GetSourceFiles(string project)
    {
        var folder = Path.GetFullPath(GetPath(project));
        return Directory.EnumerateFiles(folder, "*.cs", SearchOption.AllDirectories).Where(
            path => Path.GetRelativePath(folder, path).Split(Path.DirectorySeparatorChar)[0] is not ("bin" or "obj"));
    }

    private static string FindRoot()
    {
        for (var folder = new DirectoryInfo(AppContext.BaseDirectory); folder is not null; folder = folder.Parent)
        {
            if (File.Exists(Path.Combine(folder.FullName, "KvStore.sln")))
            {
                return folder.FullName;
            }
        }

        throw new InvalidOperationException($"No directory above {AppContext.BaseDirectory} contains KvStore.sln.");
    }
}
