package run

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"github.com/redlock/redlock/internal/cli"
	"golang.org/x/sys/windows"
)

// tree is a command and all that it starts, in a job object. If redlock dies, its handle closes,
// and Windows ends them.
type tree struct {
	command *os.Process // set by startTree, then read-only

	mu       sync.Mutex     // guards the fields below
	job      windows.Handle // 0 after finish
	cutShort bool           // the job was killed, or told to stop
}

// startTree starts the command suspended, so that it has no child before it is in the job object.
func startTree(c command) (*tree, error) {
	// cmd.exe reads the name of a batch file from the arguments, where a slash would begin a flag.
	args := append([]string{filepath.FromSlash(c.args[0])}, c.args[1:]...)
	p, err := os.StartProcess(c.path, args,
		&os.ProcAttr{Env: c.env, Files: stdio(), Sys: &syscall.SysProcAttr{CreationFlags: windows.CREATE_SUSPENDED}})
	if err != nil {
		return nil, err
	}
	job, err := confineAndResume(uint32(p.Pid))
	if err != nil {
		_ = p.Kill()
		_ = p.Release()
		return nil, fmt.Errorf("no job object can be made for it: %v", err)
	}
	return &tree{command: p, job: job}, nil
}

// confineAndResume puts a process into two nested job objects, and returns the outer.
//
// A program that asks for a child outside its job fails unless the job allows that. But where it is
// allowed, Git Bash asks for every child. So a child may leave the inner job, and stays in the outer.
func confineAndResume(pid uint32) (windows.Handle, error) {
	outer, err := newJobObject(pid, windows.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE)
	if err != nil {
		return 0, err
	}
	inner, err := newJobObject(pid, windows.JOB_OBJECT_LIMIT_BREAKAWAY_OK)
	if err == nil {
		_ = windows.CloseHandle(inner) // it lasts as long as its processes
		err = resumeProcess(pid)
	}
	if err != nil {
		_ = windows.CloseHandle(outer)
		return 0, err
	}
	return outer, nil
}

func newJobObject(pid, limits uint32) (windows.Handle, error) {
	process, err := windows.OpenProcess(windows.PROCESS_SET_QUOTA|windows.PROCESS_TERMINATE, false, pid)
	if err != nil {
		return 0, err
	}
	defer windows.CloseHandle(process)
	job, err := windows.CreateJobObject(nil, nil)
	if err != nil {
		return 0, err
	}
	if err = setLimits(job, limits); err == nil {
		err = windows.AssignProcessToJobObject(job, process)
	}
	if err != nil {
		_ = windows.CloseHandle(job)
		return 0, err
	}
	return job, nil
}

func setLimits(job windows.Handle, limits uint32) error {
	var info windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION
	info.BasicLimitInformation.LimitFlags = limits
	var pin runtime.Pinner // the call takes the address as a number, and a stack can move
	pin.Pin(&info)
	defer pin.Unpin()
	_, err := windows.SetInformationJobObject(job, windows.JobObjectExtendedLimitInformation,
		uintptr(unsafe.Pointer(&info)), uint32(unsafe.Sizeof(info)))
	return err
}

// resumeProcess resumes the first thread of a suspended process. os.StartProcess has closed the
// thread's handle.
func resumeProcess(pid uint32) error {
	threads, err := windows.CreateToolhelp32Snapshot(windows.TH32CS_SNAPTHREAD, 0)
	if err != nil {
		return err
	}
	defer windows.CloseHandle(threads)
	entry := windows.ThreadEntry32{Size: uint32(unsafe.Sizeof(windows.ThreadEntry32{}))}
	for err = windows.Thread32First(threads, &entry); err == nil && entry.OwnerProcessID != pid; {
		err = windows.Thread32Next(threads, &entry)
	}
	if err != nil {
		return err
	}
	thread, err := windows.OpenThread(windows.THREAD_SUSPEND_RESUME, false, entry.ThreadID)
	if err != nil {
		return err
	}
	defer windows.CloseHandle(thread)
	_, err = windows.ResumeThread(thread)
	return err
}

// kill ends all processes. It does nothing after finish.
func (t *tree) kill() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.job == 0 {
		return nil
	}
	t.cutShort = true
	return windows.TerminateJobObject(t.job, cli.ExitFailed)
}

// noteStop records that the console has told the job to stop.
func (t *tree) noteStop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.cutShort = true
}

// finish closes the job object once the command has exited. After a normal exit the other processes
// live on, because nothing tells a daemon from a leftover here. Otherwise finish kills them, and
// returns once they have ended.
func (t *tree) finish(exit status) {
	t.mu.Lock()
	job, cutShort := t.job, t.cutShort
	t.job = 0
	t.mu.Unlock()
	defer windows.CloseHandle(job)
	if !cutShort && windows.NTStatus(exit.Code) != windows.STATUS_CONTROL_C_EXIT {
		_ = setLimits(job, windows.JOB_OBJECT_LIMIT_BREAKAWAY_OK)
		return
	}
	for hasProcesses(job) {
		_ = windows.TerminateJobObject(job, cli.ExitFailed)
		time.Sleep(jobInterval)
	}
}

func hasProcesses(job windows.Handle) bool {
	var info struct { // JOBOBJECT_BASIC_ACCOUNTING_INFORMATION
		_      [4]int64
		_, _   uint32
		active uint32
		_      uint32
	}
	var pin runtime.Pinner // as in setLimits
	pin.Pin(&info)
	defer pin.Unpin()
	err := windows.QueryInformationJobObject(job, windows.JobObjectBasicAccountingInformation,
		uintptr(unsafe.Pointer(&info)), uint32(unsafe.Sizeof(info)), nil)
	return err == nil && info.active > 0
}
