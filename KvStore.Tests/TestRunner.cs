using Microsoft.Testing.Platform.Builder;
using Xunit.MicrosoftTestingPlatform;
using Xunit.Runner.InProc.SystemConsole;

namespace KvStore.Tests;

/// <summary>Takes the place of the entry point that xUnit generates, in a program with commands of its own.</summary>
internal static class TestRunner
{
    /// <summary>Returns whether the arguments are the options of a test run, which never start with a word.</summary>
    public static bool Handles(string[] args) => args is [['-' or '@', ..], ..];

    /// <summary>Returns whether <c>dotnet test</c> has started this process, and gets the results by a pipe.</summary>
    public static bool IsDotnetTest(string[] args) => args.Contains("--dotnet-test-pipe");

    /// <summary>Runs the tests for <c>dotnet test</c>, or for an IDE that uses xUnit's own protocol.</summary>
    /// <returns>The exit code.</returns>
    public static Task<int> RunAsync(string[] args, Action<ITestApplicationBuilder, string[]> addExtensions)
    {
        if (IsDotnetTest(args))
        {
            // Hosts in this process log the errors that their tests provoke, which would bury the results.
            Console.SetOut(TextWriter.Null);
        }

        return args.Any(arg => arg is "-automated" or "@@")
            ? ConsoleRunner.Run(args)
            : TestPlatformTestFramework.RunAsync(args, addExtensions);
    }
}
