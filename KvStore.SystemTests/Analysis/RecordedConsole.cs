using Spectre.Console;

namespace KvStore.SystemTests.Analysis;

/// <summary>Captures the output of a benchmark as plain text.</summary>
internal static class RecordedConsole
{
    /// <summary>Creates a console that is wide enough not to wrap, and the writer that receives its output.</summary>
    public static (IAnsiConsole Console, StringWriter Output) Create()
    {
        var output = new StringWriter();
        var console = AnsiConsole.Create(new AnsiConsoleSettings
        {
            Ansi = AnsiSupport.No,
            Interactive = InteractionSupport.No,
            Out = new AnsiConsoleOutput(output),
        });
        console.Profile.Width = 200;
        return (console, output);
    }
}
